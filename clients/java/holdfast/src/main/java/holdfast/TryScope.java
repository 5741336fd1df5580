package holdfast;

import holdfast.Holdfast.Computation;
import holdfast.Holdfast.Result;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Runs the work of {@code tryWithLock}. Once the work has started, only the state of its own hold decides the outcome, because an
 * exception may come from an inner lock.
 */
final class TryScope {
    enum Outcome { DONE, BUSY, UNAVAILABLE, LOST }

    private TryScope() {}

    static <T extends @Nullable Object> Result<T> run(Core core, String key, Spec spec, Computation<T, ?> work) throws Exception {
        Acquire acquire = new Acquire(core, key, spec);
        Hold hold;
        try {
            hold = acquire.runForBlock().hold;
            prepare(hold, spec.holdAtLeast);
        } catch (HoldfastException error) {
            return notStarted(acquire, error);
        }
        return runWork(hold, work);
    }

    /** Secures the minimum hold. If the work cannot start, it releases the key and throws. */
    private static void prepare(Hold hold, long minHold) throws InterruptedException {
        try {
            if (minHold > 0) {
                long length = Math.max(minHold, hold.lease.length); // at a node of version 0.1, less would shorten the lease
                Futures.await(hold.extend(length, Extension.Kind.AT_LEAST));
                hold.lease.setFloor(hold.granted + minHold);
            }
            LockLostException loss = hold.loss();
            if (loss != null) {
                throw loss;
            }
        } catch (Throwable thrown) {
            release(hold, 0);
            throw thrown;
        }
    }

    private static <T extends @Nullable Object> Result<T> notStarted(Acquire acquire, HoldfastException error) {
        if (error instanceof NotAcquiredException refusal && !refusal.late && refusal.getCause() == null) {
            return new Result<>(Outcome.BUSY, null, error);
        }
        if (error instanceof LockLostException loss && loss.reason() == LossReason.CLOSED) {
            throw acquire.core.closed(acquire.name());
        }
        if (!isTemporary(error)) {
            throw error;
        }
        acquire.core.events.warn("the work has not run: " + error.getMessage());
        return new Result<>(Outcome.UNAVAILABLE, null, error);
    }

    private static boolean isTemporary(HoldfastException error) {
        if (error instanceof ServerException refusal) {
            return refusal.code() == Reply.LIMIT; // a call retries UNAVAILABLE, and then fails with NoActiveException
        }
        return error instanceof NoActiveException || error instanceof NotAcquiredException || error instanceof LockLostException;
    }

    private static <T extends @Nullable Object> Result<T> runWork(Hold hold, Computation<T, ?> work) throws Exception {
        T value;
        try {
            value = new Block(hold).run(work);
        } catch (Throwable thrown) {
            finish(hold);
            if (!hold.wasLost() || thrown instanceof Error) {
                throw thrown;
            }
            if (thrown instanceof InterruptedException && !hold.reportsLoss()) {
                Thread.currentThread().interrupt(); // only the release found the loss, so the interrupt came from elsewhere
            }
            LockLostException loss = lossOf(hold);
            loss.addSuppressed(thrown);
            return new Result<>(Outcome.LOST, null, loss);
        }
        finish(hold);
        return hold.wasLost() ? new Result<>(Outcome.LOST, null, lossOf(hold)) : new Result<>(Outcome.DONE, value, null);
    }

    /** Has the key freed at the floor, or now if that has passed. The work's own release overrides the floor, even while it is retried. */
    private static void finish(Hold hold) {
        hold.releases.awaitLatest(); // the work's own release may yet find a loss
        if (hold.isHeld()) {
            release(hold, hold.lease.timeToFloor(hold.core.loop.now()));
        } else {
            hold.releases.finish();
        }
    }

    /** The release logs its own failure, and records a loss in the hold. */
    private static void release(Hold hold, long delay) {
        CompletableFuture<Boolean> released = hold.releases.release(delay);
        Parking.uninterruptibly(released, Time.FOREVER);
        if (released.isCompletedExceptionally() && !hold.wasLost()) { // only the log reports it, and the program may end next
            hold.core.events.flush();
        }
    }

    private static LockLostException lossOf(Hold hold) {
        return Objects.requireNonNullElseGet(hold.loss(), () -> new LockLostException(hold.ticket.key, hold.token, LossReason.DENIED));
    }
}
