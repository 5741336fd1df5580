package holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * One successful acquire. It is not reentrant and belongs to no thread, so any thread may extend or release it.
 *
 * <p>Nothing can stop a program that has lost its lock from acting. Pass {@link #token} to the resource if that would do harm.
 */
public final class Grant implements AutoCloseable {
    final Hold hold;

    Grant(Hold hold) {
        this.hold = hold;
    }

    /** Returns the key. */
    public String key() {
        return hold.ticket.key;
    }

    /** Returns the fencing token. A later grant of the key, or of a pool's resource, has a higher one. */
    public long token() {
        return hold.token;
    }

    /** Returns the resource that a pool has granted. It is empty for other locks. Fence by key and resource together. */
    public String resource() {
        return hold.resource;
    }

    /** Returns the lowest of the {@link #slotNumbers}. */
    public OptionalInt slot() {
        return hold.slotNumbers.isEmpty() ? OptionalInt.empty() : OptionalInt.of(hold.slotNumbers.getFirst());
    }

    /** Returns the numbers of a semaphore's slots that the grant has, in ascending order from 0. Other locks have none. */
    public List<Integer> slotNumbers() {
        return hold.slotNumbers;
    }

    /** Returns whether the lock is held, by the client's own clock. It is correct right after a pause, and false is final. */
    public boolean isHeld() {
        return hold.isHeld() && !hold.reportsLoss();
    }

    /** Returns how much of the lease the client can count on within the maximum hold, or zero if the lock is not held. */
    public Duration remaining() {
        return isHeld() ? Duration.ofNanos(hold.lease.remaining(hold.core.loop.now())) : Duration.ZERO;
    }

    /** Adds a callback that runs once, on another thread, if the lock is lost before its release or has already been lost. */
    public void onLost(Consumer<LockLostException> callback) {
        Checks.notNull("callback", callback);
        WorkerPool.Job job = hold.core.workers.callbacks.prepare(
                () -> hold.core.events.call(callback, hold.lossFor(Objects.requireNonNull(hold.ending.reported()))));
        hold.ending.onLoss(job::submit);
    }

    /**
     * Sets the lease to that length from now, which may shorten it, but not below {@link LockOptions#holdAtLeast}. It ignores
     * interrupts, and tries for at most ten seconds.
     *
     * @throws LockLostException if the lock is lost
     * @throws ReleasedException if it has been released
     */
    public void extend(Duration lease) {
        Futures.join(hold.extend(Checks.lease("lease", lease)));
    }

    /** Like {@link #extend}, without blocking. */
    public CompletableFuture<Void> extendAsync(Duration lease) {
        return Futures.expose(hold.core, hold.extend(Checks.lease("lease", lease)));
    }

    /**
     * Like {@link #close}, but the server keeps the key held for that long; a scheduled job needs {@link LockOptions#holdAtLeast}. It does
     * not wait for that time, and the process may exit unless the lock is bound. A delay of zero or less releases at once.
     * If it continues in the background, it keeps its deadline, even if {@link #close} follows.
     *
     * @throws ReleaseFailedException also if a shorter extension got no response, because that may still arrive and free the key early
     */
    public void releaseAfter(Duration delay) {
        Futures.join(hold.releases.release(Checks.nanos("delay", delay) <= 0 ? 0 : Checks.lease("delay", delay)));
    }

    /** Like {@link #close}, without blocking. Cancelling the future does not stop the release. */
    public CompletableFuture<Void> releaseAsync() {
        return Futures.expose(hold.core, hold.releases.release(0));
    }

    /**
     * Releases the lock. It ignores interrupts. A second call does nothing, unless the first could not release a held lock.
     *
     * @throws LockLostException if the lock was lost before, so that the work was not protected
     * @throws ReleaseFailedException if no node has confirmed the release. Unless the ticket is your own, it continues in the
     *     background while the client is open and the lease lasts
     */
    @Override
    public void close() {
        Futures.join(hold.releases.release(0));
    }

    @Override
    public String toString() {
        return "Grant[key=" + key() + "]"; // without the token, which lets its reader release the lock
    }
}
