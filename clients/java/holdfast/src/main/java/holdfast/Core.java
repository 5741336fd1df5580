package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.security.SecureRandom;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/** The parts of one client, and its life from start to close. */
final class Core implements Loop.Driver {
    private static final int MAX_CALLS = 1 << 20;
    private static final long WARNING_INTERVAL = 10 * SECOND;

    final Config config;
    final Loop loop = new Loop();
    final Workers workers = new Workers();
    final Holds holds = new Holds();
    final Events events;
    final Pool pool;
    volatile long closeWait = 30 * SECOND; // what is left of the wait for the grants that delay a close
    volatile long leaderWait = 10 * SECOND; // of prepareClose, for the work that it has stopped

    private final Set<Call<?>> calls = new LinkedHashSet<>();
    private final CompletableFuture<Boolean> terminated = new CompletableFuture<>();
    private final Map<Thread, ThreadState> threads = Collections.synchronizedMap(new WeakHashMap<>());
    private @Nullable SecureRandom random;
    private long serveUntil = FOREVER; // set by prepareClose: from when it refuses calls as a close does
    private long stopWorkAt = FOREVER;
    private long drainUntil = FOREVER; // set by close: until when it waits for grants
    private long drainedAt = FOREVER; // from when it waits only for cleanup
    private long nextShortageWarning;
    private boolean stopped;
    private volatile boolean sweepDue;

    Core(Config config) {
        this.config = config;
        events = new Events(workers, config.observer());
        pool = new Pool(this);
    }

    void start() {
        loop.execute(() -> {
            pool.endpoints.forEach(Endpoint::start);
            random(); // slow at first, so it overlaps with the lookups
            Shortage.prepare();
        });
        loop.start(this);
        workers.start();
        events.start();
    }

    SecureRandom random() {
        if (random == null) {
            random = Ticket.systemRandom();
        }
        return random;
    }

    /** Returns the state of the calling thread. */
    ThreadState thread() {
        return threads.computeIfAbsent(Thread.currentThread(), thread -> new ThreadState());
    }

    /** For any thread. */
    ClosedException closed(String call) {
        return new ClosedException(call, loop.failure());
    }

    /** For any thread, even without memory. Runs a task on the I/O thread, or else has {@link #sweep} do its work. */
    void post(Runnable task) {
        if (loop.isCurrentThread()) {
            task.run();
            return;
        }
        try {
            loop.execute(task);
        } catch (VirtualMachineError e) {
            sweepDue = true;
        }
    }

    /** Finds the calls that were cancelled, and the holds that have ended. */
    private void sweep() {
        sweepDue = false;
        List.copyOf(calls).forEach(Call::endIfCancelled);
        holds.list().forEach(Hold::advance);
    }

    /** Returns why the call cannot start, or null. Releases and other cleanup are accepted for as long as possible. */
    @Nullable HoldfastException register(Call<?> call) {
        boolean cleanup = call.closeDelay() > 0;
        if (stopped || isRefused(call)) {
            return closed(call.name());
        }
        if (calls.size() >= (cleanup ? 2 * MAX_CALLS : MAX_CALLS)) {
            return new ServerException(call.name() + ": the client has too many calls in progress", Reply.LIMIT);
        }
        calls.add(call);
        return null;
    }

    void unregister(Call<?> call) {
        calls.remove(call);
    }

    private static boolean continuesInClose(Call<?> call) {
        return call.closeDelay() > 0 || call instanceof HoldCall; // which ends with its hold
    }

    private boolean isRefused(Call<?> call) {
        if (drainUntil != FOREVER || loop.now() >= serveUntil) {
            return !continuesInClose(call);
        }
        return serveUntil != FOREVER && call.endsAtPrepareClose();
    }

    /**
     * For any thread. Stops the leaders, and spends {@link #closeWait} until no grant delays a close. It then waits for the leaders for
     * the rest of {@link #leaderWait}, and for cleanup as a close does.
     */
    void prepareClose() {
        long began = loop.now();
        long deadline = began + closeWait;
        CompletableFuture<Boolean> ready = new CompletableFuture<>();
        CompletableFuture<Boolean> leadersEnded = new CompletableFuture<>();
        loop.execute(() -> {
            serveUntil = Math.min(serveUntil, deadline);
            failCalls(this::isRefused);
            List<Hold> leaders = holds.list().stream().filter(hold -> hold.ticket.spec.leads).toList();
            leaders.stream().filter(Hold::isHeld).forEach(hold -> hold.ending.dismiss());
            awaitLeaders(leaders, leadersEnded);
            holds.whenNoneDelaysClose(() -> ready.complete(true));
        });
        Parking.uninterruptibly(CompletableFuture.anyOf(ready, terminated), closeWait);
        long readyAt = loop.now();
        Parking.uninterruptibly(CompletableFuture.anyOf(leadersEnded, terminated), began + leaderWait - readyAt);
        long spentOnLeaders = loop.now() - readyAt;
        CompletableFuture<Boolean> cleanedUp = new CompletableFuture<>();
        loop.execute(() -> awaitCleanup(loop.running(), cleanedUp));
        Parking.uninterruptibly(CompletableFuture.anyOf(cleanedUp, terminated), Math.max(config.releaseRetry(), SECOND));
        closeWait = Math.max(deadline + spentOnLeaders - loop.now(), 0);
    }

    /** A hold leaves {@link #holds} when its release starts, or when it is lost. */
    private void awaitLeaders(List<Hold> leaders, CompletableFuture<Boolean> done) {
        if (leaders.stream().anyMatch(hold -> hold.index >= 0)) {
            loop.after(10 * MILLI, () -> awaitLeaders(leaders, done));
        } else {
            done.complete(true);
        }
    }

    /** For any thread. */
    void stopWorkAfter(long delay) {
        loop.execute(() -> stopWorkAt = Math.min(stopWorkAt, loop.now() + delay));
    }

    /** After a shortage, {@link #poll} repeats it. */
    private void stopWork() {
        if (holds.count() > 0) {
            events.warn("the shutdown has reached its time limit, so the work that still holds a lock is told to stop");
        }
        holds.list().forEach(Hold::stopWork);
        stopWorkAt = FOREVER;
    }

    /** It looks at all calls each time, because a withdrawal can lead to a release. */
    private void awaitCleanup(long since, CompletableFuture<Boolean> done) {
        long waited = loop.running() - since;
        if (calls.stream().anyMatch(call -> call.closeDelay() > waited)) {
            loop.after(MILLI, () -> awaitCleanup(since, done));
        } else {
            done.complete(true);
        }
    }

    /** For any thread. Waits up to {@code limit} for the grants that delay it, and returns when the connections are closed. */
    void close(long limit) {
        loop.execute(() -> {
            drainUntil = Math.min(drainUntil, loop.now() + limit);
            holds.close(hold -> !hold.ticket.spec.delaysClose);
            failCalls(call -> !continuesInClose(call));
        });
        Futures.join(terminated);
        events.flush();
    }

    @Override
    public long poll() {
        if (sweepDue) {
            sweep();
        }
        if (loop.now() >= serveUntil) {
            failCalls(this::isRefused);
        }
        if (loop.now() >= stopWorkAt) {
            stopWork();
        }
        workers.poll();
        long sleep = pool.poll();
        if (drainUntil == FOREVER || (holds.count() > 0 && loop.now() < drainUntil)) {
            return sleep;
        }
        holds.close(hold -> true);
        long now = loop.running();
        drainedAt = Math.min(drainedAt, now);
        failCalls(call -> call.closeDelay() <= now - drainedAt);
        return calls.isEmpty() ? -1 : sleep;
    }

    private void failCalls(Predicate<Call<?>> selected) {
        for (Call<?> call : List.copyOf(calls)) {
            if (selected.test(call)) {
                call.fail(closed(call.name()));
            }
        }
    }

    @Override
    public void checkDeadlines() {
        holds.checkDeadlines();
    }

    /** Treats the shortage as a failure of all connections, because every request is safe to repeat after that. */
    @Override
    public void recover(Throwable shortage) {
        pool.reset(new IOException("the JVM was short of resources", shortage));
        List.copyOf(calls).forEach(Call::recover);
        holds.list().forEach(Hold::recover);
        if (loop.now() >= nextShortageWarning) {
            events.warn("the client reconnects after " + shortage);
            nextShortageWarning = loop.now() + WARNING_INTERVAL;
        }
    }

    @Override
    public void stopped() {
        Throwable failure = loop.failure();
        stopped = true;
        try {
            holds.close(hold -> true);
            failCalls(call -> true);
            pool.close();
            if (failure != null) {
                events.log(Level.ERROR, "the client has closed itself after an internal error", failure);
            }
        } finally {
            workers.shutdown();
            terminated.complete(true);
        }
    }
}
