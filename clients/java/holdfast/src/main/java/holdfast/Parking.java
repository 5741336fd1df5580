package holdfast;

import static holdfast.Time.FOREVER;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.locks.LockSupport;

/**
 * One thread's wait for a future. In a ForkJoinPool, the future's own {@code get} and {@code join} would run other tasks on the
 * thread, which could reenter its locks or keep it from its grant.
 */
final class Parking implements ForkJoinPool.ManagedBlocker {
    private final Thread thread = Thread.currentThread();
    private final CompletableFuture<?> future;
    private final long deadline;

    private Parking(CompletableFuture<?> future, long limit) {
        this.future = future;
        deadline = limit == FOREVER ? FOREVER : System.nanoTime() + limit;
        Futures.whenDone(future, (value, error) -> LockSupport.unpark(thread));
    }

    /** Waits for at most {@code limit}. */
    static void interruptibly(CompletableFuture<?> future, long limit) throws InterruptedException {
        new Parking(future, limit).park();
        if (!future.isDone() && Thread.interrupted()) {
            throw new InterruptedException();
        }
    }

    /** Waits for at most {@code limit}, and preserves the thread's interrupt status. */
    static void uninterruptibly(CompletableFuture<?> future, long limit) {
        Parking parking = new Parking(future, limit);
        boolean interrupted = false;
        while (!parking.isOver()) {
            interrupted |= Thread.interrupted();
            parking.park();
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    /** Lets the thread's pool start a spare thread, because the holder of the lock may depend on one of its tasks. */
    private void park() {
        try {
            ForkJoinPool.managedBlock(this);
        } catch (RejectedExecutionException | OutOfMemoryError | InterruptedException e) { // the pool cannot grow, or is stopping
            block();
        }
    }

    private boolean isOver() {
        return future.isDone() || (deadline != FOREVER && System.nanoTime() - deadline >= 0);
    }

    @Override
    public boolean isReleasable() {
        return isOver() || thread.isInterrupted();
    }

    @Override
    public boolean block() {
        while (!isReleasable()) {
            if (deadline == FOREVER) {
                LockSupport.park(this);
            } else {
                LockSupport.parkNanos(this, deadline - System.nanoTime());
            }
        }
        return true;
    }
}
