package holdfast;

import static holdfast.Time.FOREVER;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import org.jspecify.annotations.Nullable;

/** Passes the results of the I/O thread on to the program. */
final class Futures {
    /** Gets a future's value, or else its error. */
    interface Outcome<T> {
        void accept(T value, @Nullable Throwable error);
    }

    /** One way to wait for a future. */
    interface Waiter<T, E extends Exception> {
        T await(CompletableFuture<T> future) throws E;
    }

    private Futures() {}

    /** Like {@code whenComplete}, for an action that does not throw. The error is not wrapped. */
    @SuppressWarnings("FutureReturnValueIgnored")
    static <T> void whenDone(CompletionStage<T> stage, Outcome<T> action) {
        stage.whenComplete((value, error) ->
                action.accept(value, error instanceof CompletionException && error.getCause() != null ? error.getCause() : error));
    }

    /** Like {@link #whenDone}, on a callback thread. The action must be safe to repeat: see {@link WorkerPool}. */
    @SuppressWarnings("NullAway") // a failure has no value
    static <T> void handOver(Core core, CompletableFuture<T> internal, Outcome<T> action) {
        WorkerPool.Job job = core.workers.callbacks.prepare(() -> {
            if (internal.isCompletedExceptionally()) {
                action.accept(null, internal.handle((value, error) -> error).join());
            } else {
                action.accept(internal.join(), null);
            }
        });
        whenDone(internal, (value, error) -> job.submit());
    }

    /** Returns a future that completes on a callback thread. Cancelling it has no effect on {@code internal}. */
    static CompletableFuture<Void> expose(Core core, CompletableFuture<?> internal) {
        CompletableFuture<Void> exposed = new ExposedFuture<>();
        handOver(core, internal, (value, error) -> {
            if (error == null) {
                exposed.complete(null);
            } else {
                exposed.completeExceptionally(error);
            }
        });
        return exposed;
    }

    static <T> T await(CompletableFuture<T> internal) throws InterruptedException {
        Parking.interruptibly(internal, FOREVER);
        return outcome(internal);
    }

    /** Waits in spite of interrupts, and preserves the thread's interrupt status. */
    static <T> T join(CompletableFuture<T> internal) {
        Parking.uninterruptibly(internal, FOREVER);
        return outcome(internal);
    }

    /** Each call has an exception of its own, which gets the caller's stack trace in place of the I/O thread's. */
    private static <T> T outcome(CompletableFuture<T> done) {
        try {
            return done.join();
        } catch (CompletionException e) {
            throw (HoldfastException) Objects.requireNonNull(e.getCause()).fillInStackTrace();
        }
    }
}
