package holdfast;

import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;

import java.util.concurrent.Executor;
import java.util.concurrent.ThreadFactory;
import org.jspecify.annotations.Nullable;

/**
 * Threads that start on demand, and end when they are idle. The last one stays until the shutdown.
 *
 * <p>A pool of size 1 runs its tasks in order. Any other grows beyond its size while tasks are overdue, because the running tasks may
 * be waiting for the queued ones.
 *
 * <p>Unlike the JDK's pools, it loses no task in a {@link Shortage}: a {@link Job} is queued without allocation, stays queued if no
 * thread can start, and is repeated if it runs out of memory. So every task must be safe to repeat.
 */
final class WorkerPool implements Executor {
    private static final long OVERDUE = 100 * MILLI;
    private static final long IDLE = 10 * SECOND;

    /** A task with its queue entry, so that it can be prepared while there is memory. It may be submitted once. */
    final class Job {
        private final Runnable task;
        private @Nullable Job next;
        private long submitted;

        private Job(Runnable task) {
            this.task = task;
        }

        /** Returns false if the job has to wait for a thread. */
        boolean submit() {
            return enqueue(this) || startThread(size);
        }
    }

    /** Tests replace it, to simulate a shortage. */
    volatile ThreadFactory factory;

    private final int size;
    private final Runnable worker = this::work;

    // Written under the monitor.
    private volatile @Nullable Job head;
    private @Nullable Job tail;
    private int queued;
    private int threads;
    private int busy; // of those threads
    private long nextStart = System.nanoTime(); // after a thread has failed to start
    private boolean shutDown;

    // Owned by the I/O thread.
    private long lastGrown = System.nanoTime();

    WorkerPool(String name, int size) {
        this.size = size;
        factory = Workers.daemons(name);
    }

    Job prepare(Runnable task) {
        return new Job(task);
    }

    @Override
    public void execute(Runnable task) {
        prepare(task).submit();
    }

    synchronized int queued() {
        return queued;
    }

    /** Starts threads if a task is overdue, but only so many that it does not stall the I/O thread. */
    void poll() {
        Job first = head;
        if (first != null && System.nanoTime() - Math.max(first.submitted, lastGrown) >= OVERDUE) {
            grow(size);
            lastGrown = System.nanoTime();
        }
    }

    /** Tasks still run after this. Nothing polls any more, so they get their threads at once. */
    void shutdown() {
        synchronized (this) {
            shutDown = true;
            notifyAll();
        }
        grow(Integer.MAX_VALUE);
    }

    private void grow(int count) {
        int started = 0;
        while (started < count && startThread(Integer.MAX_VALUE)) {
            started++;
        }
    }

    /** Returns whether an idle thread will take the job. */
    private synchronized boolean enqueue(Job job) {
        job.submitted = System.nanoTime();
        if (tail == null) {
            head = job;
        } else {
            tail.next = job;
        }
        tail = job;
        queued++;
        notify();
        return queued <= threads - busy;
    }

    private boolean startThread(int limit) {
        if (!reserveThread(limit)) {
            return false;
        }
        try {
            factory.newThread(worker).start();
            return true;
        } catch (VirtualMachineError e) {
            synchronized (this) {
                threads--;
                nextStart = System.nanoTime() + OVERDUE;
            }
            return false;
        }
    }

    private synchronized boolean reserveThread(int limit) {
        boolean allowed = size == 1 ? threads == 0 : threads < limit || shutDown;
        if (!allowed || queued <= threads - busy || System.nanoTime() - nextStart < 0) {
            return false;
        }
        threads++;
        return true;
    }

    private void work() {
        while (runNext()) {
            Thread.interrupted(); // a task's interrupt is not meant for the next
        }
    }

    private boolean runNext() {
        Job job = take();
        if (job == null) {
            return false;
        }
        try {
            Shortage.outlast(job.task);
        } catch (RuntimeException | Error e) { // such as that of a log handler; it ends this thread, and poll starts another
            synchronized (this) {
                threads--;
            }
            throw e;
        } finally {
            synchronized (this) {
                busy--;
            }
        }
        return true;
    }

    /** Returns null if the thread is to end. */
    private synchronized @Nullable Job take() {
        long idleSince = System.nanoTime();
        Job job = head;
        while (job == null) {
            if (shutDown || threads > size || (threads > 1 && System.nanoTime() - idleSince >= IDLE)) {
                threads--;
                return null;
            }
            try {
                wait(IDLE / MILLI);
            } catch (InterruptedException | OutOfMemoryError _) {
                // Only the shutdown ends the pool.
            }
            job = head;
        }
        head = job.next;
        job.next = null;
        if (head == null) {
            tail = null;
        }
        queued--;
        busy++;
        return job;
    }
}
