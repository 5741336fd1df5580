package holdfast;

import static holdfast.Time.FOREVER;

import java.lang.System.Logger.Level;
import java.security.SecureRandom;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** The parts of one client, and its life from start to close. */
final class Core implements Loop.Driver {
    private static final int MAX_CALLS = 1 << 20;

    final Config config;
    final Loop loop = new Loop();
    final Workers workers = new Workers();
    final Holds holds = new Holds();
    final Events events;
    final Pool pool;

    private final Set<Call<?>> calls = new LinkedHashSet<>();
    private final CompletableFuture<Boolean> terminated = new CompletableFuture<>();
    private final Map<Thread, ThreadState> threads = Collections.synchronizedMap(new WeakHashMap<>());
    private @Nullable SecureRandom random;
    private long closedAt = FOREVER;
    private boolean stopped;

    Core(Config config) {
        this.config = config;
        events = new Events(workers.events, config.observer());
        pool = new Pool(this);
    }

    void start() {
        loop.execute(() -> {
            pool.endpoints.forEach(Endpoint::hurry);
            random(); // slow at first, so it overlaps with the lookups
        });
        loop.start(this);
    }

    SecureRandom random() {
        if (random == null) {
            random = new SecureRandom();
        }
        return random;
    }

    /** Returns the state of the calling thread. */
    ThreadState thread() {
        return threads.computeIfAbsent(Thread.currentThread(), thread -> new ThreadState());
    }

    /** Runs a callback of the program. Any thread may call this. */
    void callBack(Runnable callback) {
        workers.callbacks.execute(() -> {
            try {
                callback.run();
            } catch (RuntimeException e) {
                Events.logger().log(Level.WARNING, "a callback has thrown an exception", e);
            }
        });
    }

    /** Returns why the call cannot start, or null. Releases and other cleanup are accepted for as long as possible. */
    @Nullable HoldfastException register(Call<?> call) {
        boolean cleanup = call.closeDelay() > 0;
        if (stopped || (closedAt != FOREVER && !cleanup)) {
            return new ClosedException(call.name());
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

    /** For any thread. Returns when the connections are closed. */
    void close() {
        loop.execute(() -> {
            closedAt = Math.min(closedAt, loop.running());
            holds.loseAll();
            failCalls(0);
        });
        terminated.join();
    }

    @Override
    public long poll() {
        long sleep = pool.poll();
        if (closedAt == FOREVER) {
            return sleep;
        }
        failCalls(loop.running() - closedAt);
        return calls.isEmpty() ? -1 : sleep;
    }

    private void failCalls(long sinceClose) {
        for (Call<?> call : List.copyOf(calls)) {
            if (call.closeDelay() <= sinceClose) {
                call.fail(new ClosedException(call.name()));
            }
        }
    }

    @Override
    public void stopped(@Nullable Throwable failure) {
        stopped = true;
        try {
            holds.loseAll();
            failCalls(FOREVER);
            pool.close();
            if (failure != null) {
                Events.logger().log(Level.ERROR, "the client has closed itself after an internal error", failure);
            }
        } finally {
            workers.shutdown();
            terminated.complete(true);
        }
    }
}
