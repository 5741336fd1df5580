package holdfast;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/** What a client knows about one of the program's threads. It must not refer to the thread, which is its weak key. */
final class ThreadState {
    /** The thread's reentrant locks by key. Only the thread itself uses this. */
    final Map<String, FencedLock.Entry> locks = new HashMap<>(2);

    private final ReentrantLock mutex = new ReentrantLock();
    private int lostBlocks; // of the nested blocks that are running
    private boolean interruptedBefore; // by someone else, when the first of those was lost

    /** Starts a block of the calling thread. */
    Block enter() {
        return new Block();
    }

    /** A piece of work that a loss interrupts. No such interrupt outlasts it. */
    final class Block {
        private @Nullable Thread thread = Thread.currentThread(); // null after its end
        private boolean lost;

        void interrupt() {
            mutex.lock();
            try {
                if (thread != null) {
                    lost = true;
                    if (lostBlocks++ == 0) {
                        interruptedBefore = thread.isInterrupted();
                    }
                    thread.interrupt();
                }
            } finally {
                mutex.unlock();
            }
        }

        void exit() {
            mutex.lock();
            try {
                thread = null;
                if (lost) {
                    Thread.interrupted();
                    if (--lostBlocks > 0 || interruptedBefore) {
                        Thread.currentThread().interrupt();
                    }
                }
            } finally {
                mutex.unlock();
            }
        }
    }
}
