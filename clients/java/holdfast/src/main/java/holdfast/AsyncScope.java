package holdfast;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** Runs asynchronous work under a lock. Each step records its progress, because a {@link WorkerPool} repeats it after a shortage. */
final class AsyncScope<T extends @Nullable Object> {
    private final Acquire acquire;
    private final Function<Grant, ? extends CompletionStage<T>> work;
    private final CompletableFuture<T> result = new ExposedFuture<>();
    private boolean started;
    private @Nullable CompletionStage<T> stage;
    private @Nullable T value;
    private @Nullable Throwable workError;
    private @Nullable CompletableFuture<Boolean> released;

    AsyncScope(Acquire acquire, Function<Grant, ? extends CompletionStage<T>> work) {
        this.acquire = acquire;
        this.work = work;
    }

    CompletableFuture<T> run() {
        Futures.whenDone(result, (ignored, error) -> acquire.cancel());
        Futures.handOver(acquire.core, acquire.result, this::onAcquired);
        acquire.submit();
        return result;
    }

    private void onAcquired(Grant grant, @Nullable Throwable error) {
        if (error != null) {
            result.completeExceptionally(error);
        } else if (started) {
            releaseAfterWork(grant);
        } else if (!result.isDone() && acquire.receive(grant)) {
            startWork(grant);
            releaseAfterWork(grant);
        } else {
            acquire.cancel();
        }
    }

    private void startWork(Grant grant) {
        started = true;
        try {
            workError = grant.hold.loss();
            if (workError == null) {
                stage = new Block(grant.hold).runWithoutInterrupt(work);
                Checks.notNull("the result of work", stage);
            }
        } catch (Throwable e) {
            workError = e;
        }
    }

    private void releaseAfterWork(Grant grant) {
        if (stage == null) {
            release(grant);
            return;
        }
        WorkerPool.Job repeat = acquire.core.workers.callbacks.prepare(() -> release(grant));
        Futures.whenDone(stage, (outcome, error) -> {
            value = outcome;
            workError = error;
            try {
                release(grant);
            } catch (VirtualMachineError e) {
                repeat.submit();
            }
        });
    }

    private synchronized void release(Grant grant) {
        if (released == null) {
            released = grant.hold.releases.release(0);
        }
        Futures.handOver(acquire.core, released, (ignored, error) -> finish(grant, error));
    }

    private void finish(Grant grant, @Nullable Throwable releaseError) {
        Throwable error = workError instanceof Exception thrown ? HoldfastException.ofWork(thrown, grant.hold) : workError;
        if (releaseError != null && (error == null || Scopes.replaces(releaseError, error, grant))) {
            result.completeExceptionally(releaseError);
        } else if (error != null) {
            result.completeExceptionally(error);
        } else {
            result.complete(value);
        }
    }
}
