package holdfast;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Records how a hold has ended, and tells the listeners of a loss. Any thread may end it, even while the heap is full. */
final class Ending {
    private final List<Runnable> listeners = new ArrayList<>(0); // unchanged once it is over
    private volatile @Nullable LossReason loss;
    private volatile boolean over;

    boolean isOver() {
        return over;
    }

    /** Returns null if the lock is held, or if its release began first. */
    @Nullable LossReason loss() {
        return loss;
    }

    /** Returns false if the hold had already ended. */
    boolean release() {
        return end(null);
    }

    /** Returns false if the hold had already ended. */
    boolean lose(LossReason reason) {
        if (!end(reason)) {
            return false;
        }
        for (int i = 0; i < listeners.size(); i++) { // an iterator would need memory
            listeners.get(i).run();
        }
        return true;
    }

    /** The listener must not block, allocate or throw. It runs at once if the lock is already lost. */
    void onLoss(Runnable listener) {
        synchronized (this) {
            if (!over) {
                listeners.add(listener);
                return;
            }
        }
        if (loss != null) {
            listener.run();
        }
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
