package holdfast;

import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.LinkedTransferQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The threads for whatever can block. They start on demand, and end when they are idle or the client is closed. */
final class Workers {
    private static final int MAX_THREADS = 256;
    private static final int MAX_EVENTS = 10_000;
    private static final int IDLE_SECONDS = 10;

    /** Runs the program's callbacks, and completes its futures. */
    final ExecutorService callbacks = growingPool("holdfast-callback");

    /** Looks up names, reads files, checks certificates and interrupts threads. Blocked callbacks cannot delay it. */
    final ExecutorService blocking = growingPool("holdfast-worker");

    /** Logs and calls the observer, in order. It drops what a blocked one has left no room for. */
    final ExecutorService events = new ThreadPoolExecutor(0, 1, IDLE_SECONDS, TimeUnit.SECONDS,
            new ArrayBlockingQueue<>(MAX_EVENTS), daemons("holdfast-events"), new ThreadPoolExecutor.DiscardPolicy());

    static ThreadFactory daemons(String name) {
        return task -> {
            Thread thread = new Thread(null, task, name, 0, false);
            thread.setDaemon(true);
            return thread;
        };
    }

    /** Lets the threads end once their tasks are done. */
    void shutdown() {
        callbacks.shutdown();
        blocking.shutdown();
        events.shutdown();
    }

    /** Returns a pool that prefers an idle thread, then a new one, and queues a task only at its limit. */
    private static ExecutorService growingPool(String name) {
        return new ThreadPoolExecutor(0, MAX_THREADS, IDLE_SECONDS, TimeUnit.SECONDS, new HandoffQueue(), daemons(name),
                (task, pool) -> {
                    if (pool.isShutdown()) {
                        daemons(name).newThread(task).start();
                    } else {
                        pool.getQueue().add(task);
                    }
                });
    }

    /** Refuses the pool's offer unless a thread is idle. Each task belongs to a call or a grant, which limits the length. */
    private static final class HandoffQueue extends LinkedTransferQueue<Runnable> {
        private static final long serialVersionUID = 1;

        @Override
        public boolean offer(Runnable task) {
            return tryTransfer(task);
        }
    }
}
