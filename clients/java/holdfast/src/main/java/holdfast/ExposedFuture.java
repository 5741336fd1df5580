package holdfast;

import static holdfast.Time.FOREVER;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/** A future for the program. A thread of a ForkJoinPool waits for it by {@link Parking}, and so runs no other task meanwhile. */
final class ExposedFuture<T extends @Nullable Object> extends CompletableFuture<T> {
    @Override
    public T join() {
        if (wouldRunTasks()) {
            Parking.uninterruptibly(this, FOREVER);
        }
        return super.join();
    }

    @Override
    public T get() throws InterruptedException, ExecutionException {
        if (wouldRunTasks()) {
            Parking.interruptibly(this, FOREVER);
        }
        return super.get();
    }

    @Override
    public T get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
        if (timeout <= 0 || !wouldRunTasks()) {
            return super.get(timeout, unit);
        }
        CompletableFuture<Boolean> left = new CompletableFuture<>();
        try {
            Parking.interruptibly(anyOf(this, left), Math.min(unit.toNanos(timeout), FOREVER));
        } finally {
            left.complete(true); // which removes the wait from this future, so that polling does not fill the heap
        }
        return super.get(0, unit);
    }

    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
        return new ExposedFuture<>();
    }

    private boolean wouldRunTasks() {
        return !isDone() && Thread.currentThread() instanceof ForkJoinWorkerThread;
    }
}
