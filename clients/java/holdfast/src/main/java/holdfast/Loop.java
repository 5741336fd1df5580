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
 */
final class Loop {
    private static final long STALL = 100 * MILLI; // a longer delay of the thread counts as a pause
    private static final int TASKS_PER_ROUND = 1024; // so that callers cannot starve sockets and timers

    /** What the loop drives. */
    interface Driver {
        /** Runs after each round of I/O, tasks and timers. Returns how long the loop may sleep, or a negative number to stop. */
        long poll();

        /** Runs once when the loop stops, before the tasks that are still queued. */
        void stopped(@Nullable Throwable failure);
    }

    /** A scheduled task. */
    record Timer(NavigableSet<Timer> queue, long due, long sequence, Runnable task) implements Comparable<Timer> {
        @Override
        public int compareTo(Timer other) {
            return due != other.due ? Long.compare(due, other.due) : Long.compare(sequence, other.sequence);
        }
    }

    final Selector selector;
    private final long origin = System.nanoTime();
    private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
    private final AtomicBoolean sleeping = new AtomicBoolean();
    private final NavigableSet<Timer> leaseTimers = new TreeSet<>();
    private final NavigableSet<Timer> timeouts = new TreeSet<>();
    private volatile @Nullable Thread thread;
    private volatile boolean stopped;
    private long sequence;
    private long paused;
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
        if (Thread.currentThread().equals(thread)) {
            task.run();
            return true;
        }
        tasks.add(task);
        if (sleeping.get() && sleeping.compareAndSet(true, false)) {
            selector.wakeup();
        }
        return !stopped || !tasks.remove(task);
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
        Throwable failure = null;
        try (selector) {
            for (long sleep = driver.poll(); sleep >= 0; sleep = driver.poll()) {
                select(Math.min(sleep, Math.min(untilFirst(leaseTimers, now()), untilFirst(timeouts, running()))));
                runTasks(TASKS_PER_ROUND);
                fire(leaseTimers, now());
                fire(timeouts, running());
            }
        } catch (IOException | RuntimeException | Error e) {
            failure = e;
        } finally {
            stopped = true;
        }
        driver.stopped(failure);
        runTasks(Integer.MAX_VALUE);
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
            Runnable task = tasks.poll();
            if (task == null) {
                return;
            }
            task.run();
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
