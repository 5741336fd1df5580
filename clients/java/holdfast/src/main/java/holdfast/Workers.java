package holdfast;

import java.util.concurrent.ThreadFactory;

/** The threads for whatever can block. They end when the client is closed. */
final class Workers {
    private static final int THREADS = 256;

    /** Runs the program's callbacks, and completes its futures. Each task belongs to a call or a grant, which limits their number. */
    final WorkerPool callbacks = new WorkerPool("holdfast-callback", THREADS);

    /** Looks up names, reads files, checks certificates and interrupts threads. Blocked callbacks cannot delay it. */
    final WorkerPool blocking = new WorkerPool("holdfast-worker", THREADS);

    /** Calls the observer, in order. */
    final WorkerPool events = new WorkerPool("holdfast-events", 1);

    /** Logs, in order. */
    final WorkerPool log = new WorkerPool("holdfast-log", 1);

    static ThreadFactory daemons(String name) {
        return task -> {
            Thread thread = new Thread(null, task, name, 0, false);
            thread.setDaemon(true);
            return thread;
        };
    }

    /** Starts a callback thread, in case the JVM has none to spare when a lock is lost. */
    void start() {
        callbacks.execute(() -> { });
    }

    /** Starts threads for tasks that are overdue. */
    void poll() {
        callbacks.poll();
        blocking.poll();
        events.poll();
        log.poll();
    }

    /** Lets the threads end once their tasks are done. */
    void shutdown() {
        callbacks.shutdown();
        blocking.shutdown();
        events.shutdown();
        log.shutdown();
    }
}
