package holdfast;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Records how a hold has ended, and tells the listeners of a loss. Any thread may end it, even while the heap is full. */
final class Ending {
    private final List<Runnable> listeners = new ArrayList<>(0); // unchanged once it is over, or a loss is reported
    private volatile @Nullable LossReason loss;
    private volatile @Nullable LossReason reported;
    private volatile boolean over;

    boolean isOver() {
        return over;
    }

    /** Returns null if the lock is held, or if its release began first. */
    @Nullable LossReason loss() {
        return loss;
    }

    /** Returns the loss that the program is told of: the {@link #loss}, unless a {@link #dismiss} came first. */
    @Nullable LossReason reported() {
        return reported;
    }

    /** Returns false if the hold had already ended. */
    boolean release() {
        return end(null);
    }

    /** Returns false if the hold had already ended. */
    boolean lose(LossReason reason) {
        boolean first;
        synchronized (this) {
            first = report(reason);
            if (!end(reason)) {
                return false;
            }
        }
        if (first) {
            runListeners();
        }
        return true;
    }

    /** Tells the program of a loss as a close would, but does not end the hold. So the key stays held and extended until its release. */
    void dismiss() {
        if (report(LossReason.CLOSED)) {
            runListeners();
        }
    }

    /** The listener must not block, allocate or throw. It runs at once if a loss has been reported. */
    void onLoss(Runnable listener) {
        synchronized (this) {
            if (!over && reported == null) {
                listeners.add(listener);
                return;
            }
        }
        if (reported != null) {
            listener.run();
        }
    }

    private void runListeners() {
        for (int i = 0; i < listeners.size(); i++) { // an iterator would need memory
            listeners.get(i).run();
        }
    }

    private synchronized boolean report(LossReason reason) {
        if (over || reported != null) {
            return false;
        }
        reported = reason;
        return true;
    }

    private synchronized boolean end(@Nullable LossReason reason) {
        if (over) {
            return false;
        }
        loss = reason;
        over = true;
        return true;
    }
}
