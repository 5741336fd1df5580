package holdfast;

import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Gives up one hold's grant, however the hold ends.
 *
 * <p>Methods that say so are for any thread. They end the hold even if that thread has no memory left. The rest runs on the I/O thread.
 */
final class Releases {
    private final Hold hold;
    private final Core core;
    private final Connection origin;
    private boolean claimed; // guarded by the monitor: a further release does nothing
    private volatile boolean declined;
    private volatile boolean finished; // no work relies on the grant any more
    private volatile long abandonedUntil = Spec.UNSET; // until when an abandoned grant is to stay held
    private volatile @Nullable CompletableFuture<Boolean> submitted; // the result of the latest release
    private @Nullable HoldRelease last;
    private boolean settled;
    private Loop.@Nullable Timer lingering; // set while the release of a lost lock waits for its work

    /** The grant has arrived on {@code origin}. */
    Releases(Hold hold, Connection origin) {
        this.hold = hold;
        this.origin = origin;
        core = hold.core;
    }

    /** For any thread. Only the first call reports a loss, and only one that has failed can be repeated. */
    CompletableFuture<Boolean> release(long delay) {
        long keepUntil = delay > 0 ? core.loop.now() + delay : 0;
        finish();
        hold.ending.release();
        if (!claim()) {
            return CompletableFuture.completedFuture(false);
        }
        try {
            CompletableFuture<Boolean> result = submit(delay, keepUntil);
            submitted = result;
            return result;
        } catch (VirtualMachineError e) {
            abandon(keepUntil);
            allowRepeat();
            throw e;
        }
    }

    /** For any thread. The work has ended, so the key of a lock that has been lost can be freed. */
    void finish() {
        finished = true;
        if (!hold.isHeld() && hold.ending.loss() != null) {
            hold.wake();
        }
    }

    /** For the program's threads. Waits until the latest release, if any, has succeeded or failed. It ignores interrupts. */
    void awaitLatest() {
        CompletableFuture<Boolean> result = submitted;
        if (result != null) {
            Parking.uninterruptibly(result, Time.FOREVER);
        }
    }

    private CompletableFuture<Boolean> submit(long delay, long keepUntil) {
        LockLostException loss = hold.loss();
        if (loss == null) {
            return send(delay, keepUntil);
        }
        if (hold.ending.loss() != null) {
            return CompletableFuture.failedFuture(loss);
        }
        CompletableFuture<Boolean> dismissed = new CompletableFuture<>(); // it is released, but the work may have stopped halfway
        WorkerPool.Job repeat = core.workers.callbacks.prepare(() -> dismissed.completeExceptionally(loss));
        Futures.whenDone(send(delay, keepUntil), (released, error) -> { // it must not need a callback thread, which may be the caller
            try {
                dismissed.completeExceptionally(loss);
            } catch (VirtualMachineError e) {
                repeat.submit();
            }
        });
        return dismissed;
    }

    private CompletableFuture<Boolean> send(long delay, long keepUntil) {
        HoldRelease release = new HoldRelease(hold, delay, keepUntil);
        boolean accepted = core.loop.execute(() -> start(release));
        return accepted ? release.result : CompletableFuture.failedFuture(core.closed(release.name()).ofRelease(hold));
    }

    private void start(HoldRelease release) {
        if (last == null) {
            release.uncertain = abandonedUntil != Spec.UNSET;
            release.prepare(hold.requestInFlight());
            core.events.observe(Event.Kind.RELEASED, hold.ticket.key, hold.age(), "");
        } else if (last != release) {
            release.replace(last);
        }
        last = release;
        hold.stopCalls();
        core.holds.remove(hold);
        release.start();
    }

    /** For any thread. Gives up a grant that the program has not received. */
    void decline() {
        claim();
        if (hold.ending.release()) {
            declined = true;
            hold.wake();
        }
        finish();
    }

    /** For any thread. Leaves the release to the I/O thread, unless one has started. */
    void abandon(long keepUntil) {
        hold.ending.release();
        abandonedUntil = Math.max(abandonedUntil, keepUntil);
        finished = true;
        hold.wake();
    }

    /** Cleans up after a hold that has ended, unless the program's release does that. */
    void settle() {
        LossReason loss = hold.ending.loss();
        if (lingering != null) {
            endLingering();
            return;
        }
        if (settled || last != null || (loss == null && !declined && abandonedUntil == Spec.UNSET)) {
            return;
        }
        settled = true;
        hold.stopCalls();
        if (loss != null) {
            core.events.warn("lost the lock \"" + hold.ticket.key + "\": " + loss.description);
            core.events.observe(Event.Kind.LOST, hold.ticket.key, hold.age(), loss.name());
        }
        if (loss == LossReason.MAX_HOLD || (loss == LossReason.EXPIRED && hold.autoExtends())) {
            linger();
            return;
        }
        if (declined && !hold.ticket.generated) {
            Release.decline(core, hold.ticket, hold.token, origin);
        } else if (hold.ticket.generated && (loss == null || loss.releases)) {
            Release.whileLeased(hold, loss == null && !declined ? abandonedUntil : 0, core.config.releaseRetry());
        }
        core.holds.remove(hold);
    }

    /** An extended lock is lost before its lease ends. A release would take that time from the work, which may still be stopping. */
    private void linger() {
        lingering = core.loop.at(hold.lease.latest(), () -> core.holds.remove(hold));
        core.holds.retire(hold);
        endLingering();
    }

    private void endLingering() {
        if (!finished) {
            return;
        }
        if (hold.ticket.generated) {
            Release.whileLeased(hold, hold.lease.floor(), core.config.releaseRetry());
        }
        Loop.cancel(lingering);
        lingering = null;
        core.holds.remove(hold);
    }

    /** Lets {@link #settle} run again, because a shortage may have cut it short. */
    void recover() {
        settled = false;
    }

    synchronized void allowRepeat() {
        claimed = false;
    }

    private synchronized boolean claim() {
        boolean first = !claimed;
        claimed = true;
        return first;
    }
}
