package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.util.NavigableSet;
import java.util.Objects;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * The I/O thread, with its timers and clocks. All state of connections, calls and holds belongs to this thread, which never
 * blocks and never runs the program's code.
 *
 * <p>There are two clocks. Leases use {@link #now}, which includes time in which the process could not run. Timeouts for nodes
 * use {@link #running}, which leaves that time out, so that a long garbage collection is not taken for a dead node.
 *
 * <p>A {@link Shortage} can end any step halfway. The loop then only watches the deadlines until there is memory again, has the driver
 * recover, and repeats the task that was running. So every task must be safe to repeat.
 */
final class Loop {
    private static final long STALL = 100 * MILLI; // a longer delay of the thread counts as a pause
    private static final int TASKS_PER_ROUND = 1024; // so that callers cannot starve sockets and timers
    private static final int RECOVERY_BYTES = 256 << 10;

    /** What the loop drives. */
    interface Driver {
        /** Runs after each round of I/O, tasks and timers. Returns how long the loop may sleep, or a negative number to stop. */
        long poll();

        /** Runs often during a shortage, and must not allocate. */
        void checkDeadlines();

        /** Runs after a shortage, before anything else. */
        void recover(Throwable shortage);

        /** Runs when the loop stops, before the tasks that are still queued. */
        void stopped();
    }

    /** A scheduled task. */
    record Timer(NavigableSet<Timer> queue, long due, long sequence, Runnable task) implements Comparable<Timer> {
        @Override
        public int compareTo(Timer other) {
            return due != other.due ? Long.compare(due, other.due) : Long.compare(sequence, other.sequence);
        }
    }

    final Selector selector;

    /** What {@link #running} leaves out. Tests lower it to skip time. */
    long paused;

    private final long origin = System.nanoTime();
    private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
    private final AtomicBoolean sleeping = new AtomicBoolean();
    private final NavigableSet<Timer> leaseTimers = new TreeSet<>();
    private final NavigableSet<Timer> timeouts = new TreeSet<>();
    private volatile @Nullable Thread thread;
    private volatile boolean stopped;
    private volatile @Nullable Throwable failure;
    private @Nullable Runnable unfinished; // the task that is running, or that a shortage has ended
    private @Nullable Throwable shortage; // from which it has yet to recover
    @SuppressWarnings("UnusedVariable") // it keeps the compiler from removing the allocation
    private volatile byte @Nullable [] probe;
    private long sequence;
    private long expectedBy; // when the thread should read the clock again at the latest

    Loop() {
        try {
            selector = Selector.open();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    void start(Driver driver) {
        Thread started = Workers.daemons("holdfast-io").newThread(() -> run(driver));
        thread = started;
        started.start();
    }

    boolean isCurrentThread() {
        return Thread.currentThread().equals(thread);
    }

    /** For any thread. Returns the error that has stopped the loop, or null. */
    @Nullable Throwable failure() {
        return failure;
    }

    /** The monotonic clock. Any thread may read it. */
    long now() {
        return System.nanoTime() - origin;
    }

    /** The monotonic clock without pauses. */
    long running() {
        long now = now();
        if (now - expectedBy > STALL) {
            paused += now - expectedBy;
        }
        expectedBy = now;
        return now - paused;
    }

    /** Runs a task on the I/O thread, at once if called there. Returns false if the loop has stopped. */
    boolean execute(Runnable task) {
        if (isCurrentThread()) {
            runHere(task);
            return true;
        }
        tasks.add(task);
        if (sleeping.get() && sleeping.compareAndSet(true, false)) {
            selector.wakeup();
        }
        return !stopped || !tasks.remove(task);
    }

    /** It notes a shortage itself, because the caller may be a future, which swallows errors. */
    private void runHere(Runnable task) {
        try {
            task.run();
        } catch (OutOfMemoryError e) {
            shortage = e;
            throw e;
        }
    }

    /** Schedules a task for a time on the clock {@link #now}. */
    Timer at(long time, Runnable task) {
        return schedule(leaseTimers, time, task);
    }

    /** Schedules a task after a delay on the clock {@link #running}. */
    Timer after(long delay, Runnable task) {
        return schedule(timeouts, running() + delay, task);
    }

    static void cancel(@Nullable Timer timer) {
        if (timer != null) {
            timer.queue.remove(timer);
        }
    }

    private Timer schedule(NavigableSet<Timer> queue, long due, Runnable task) {
        Timer timer = new Timer(queue, due, sequence++, task);
        queue.add(timer);
        return timer;
    }

    private void run(Driver driver) {
        Runnable stop = () -> {
            driver.stopped();
            runTasks(Integer.MAX_VALUE);
        };
        try (selector) {
            serve(driver);
        } catch (IOException | RuntimeException | Error e) {
            failure = e;
            unfinished = null;
        }
        stopped = true;
        Shortage.outlast(stop);
    }

    private void serve(Driver driver) throws IOException {
        while (true) {
            try {
                if (shortage != null) {
                    recover(driver, shortage);
                }
                long sleep = driver.poll();
                if (sleep < 0) {
                    return;
                }
                select(Math.min(sleep, Math.min(untilFirst(leaseTimers, now()), untilFirst(timeouts, running()))));
                runTasks(TASKS_PER_ROUND);
                fire(leaseTimers, now());
                fire(timeouts, running());
            } catch (RuntimeException | Error e) {
                if (!Shortage.caused(e)) {
                    throw e;
                }
                shortage = e;
                Shortage.pause();
            }
        }
    }

    private void recover(Driver driver, Throwable cause) throws IOException {
        driver.checkDeadlines();
        probe = new byte[RECOVERY_BYTES]; // the old connections stay open until there is memory for new ones
        probe = null;
        for (SelectionKey key : selector.keys()) { // a connection may have been half opened or half closed
            key.cancel();
            key.channel().close();
        }
        shortage = null;
        driver.recover(cause);
    }

    private void select(long sleep) throws IOException {
        Thread.interrupted(); // an interrupt would keep the selector from sleeping
        sleeping.set(true);
        if (sleep > 0 && tasks.isEmpty()) {
            expectedBy += sleep;
            selector.select(Time.toMillis(sleep));
        } else {
            selector.selectNow();
        }
        sleeping.set(false);
        for (SelectionKey key : selector.selectedKeys()) {
            ((Runnable) key.attachment()).run();
        }
        selector.selectedKeys().clear();
    }

    private void runTasks(int limit) {
        for (int i = 0; i < limit; i++) {
            Runnable task = unfinished != null ? unfinished : tasks.poll();
            if (task == null) {
                return;
            }
            unfinished = task;
            task.run();
            unfinished = null;
        }
    }

    private static long untilFirst(NavigableSet<Timer> queue, long time) {
        return queue.isEmpty() ? FOREVER : queue.first().due - time;
    }

    private static void fire(NavigableSet<Timer> queue, long time) {
        while (untilFirst(queue, time) <= 0) {
            Objects.requireNonNull(queue.pollFirst()).task.run();
        }
    }
}
