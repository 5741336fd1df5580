package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import holdfast.testing.Cluster;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.Timeout;

/** Gives each test two clients of one node, and a key of its own. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
abstract class ServerTestBase {
    static final LockOptions DEFAULTS = LockOptions.defaults();
    static final LockOptions EXTENDED = DEFAULTS.autoExtend();
    static Cluster server;
    private static final AtomicInteger KEYS = new AtomicInteger();

    Holdfast client;
    Holdfast other;
    String key;

    @BeforeAll
    static void startServer() {
        server = Cluster.single();
    }

    /** Replaces the node with one that does not flush each grant, for a class that hands a key on thousands of times. */
    static void useNodeThatFlushesLater() {
        server.close();
        server = Cluster.single("HOLDFAST_JOURNAL=interval");
    }

    @AfterAll
    static void stopServer() {
        if (server != null) {
            server.close();
        }
    }

    @BeforeEach
    void connect(TestInfo test) {
        client = server.builder().owner("client").build();
        other = server.builder().owner("other").build();
        key = test.getTestMethod().orElseThrow().getName() + KEYS.incrementAndGet(); // each row of a test has its own
    }

    @AfterEach
    void disconnect() {
        client.close();
        other.close();
    }

    /** Returns whether the other client can take the key. */
    boolean isFree() throws InterruptedException {
        Optional<Grant> grant = other.tryAcquire(key);
        grant.ifPresent(Grant::close);
        return grant.isPresent();
    }

    void awaitWaiters(int count) {
        await(count + " waiters", () -> count(server, key, "waiters_total") == count);
    }

    /** Revokes the grant, and waits until its client knows. */
    static void revoke(Grant grant) {
        server.forceRelease(grant.key());
        await("the loss", () -> !grant.isHeld());
    }

    /** Blocks the pool's threads at the gate, and lets it start no more. */
    static void exhaust(WorkerPool pool, Semaphore gate) {
        pool.factory = task -> {
            throw new OutOfMemoryError("unable to create native thread");
        };
        await("the last thread", () -> !pool.prepare(gate::acquireUninterruptibly).submit());
    }

    /** Waits until the log's thread has done its pending work. */
    static void awaitLog(Core core) {
        CompletableFuture.runAsync(() -> { }, core.workers.log).join();
    }

    /** Advances the clock of the timeouts, and waits until the loop has acted on that. */
    static void skipTime(Core core, long time) {
        CompletableFuture<Boolean> done = new CompletableFuture<>();
        core.loop.execute(() -> {
            core.loop.paused -= time;
            core.pool.poll();
            core.loop.after(0, () -> done.complete(true));
        });
        done.join();
    }

    /** Returns a number from the active node's description of a key. */
    static long count(Cluster cluster, String key, String field) {
        String state = cluster.get("/v1/lock?key=" + key);
        return state == null ? -1 : Long.parseLong(state.replaceFirst("(?s).*\"" + field + "\":(\\d+).*", "$1"));
    }

    static <T> Future<T> inThread(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        start(task);
        return task;
    }

    static Thread start(Runnable work) {
        Thread thread = new Thread(work);
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    static <T extends Throwable> T assertFails(Class<T> type, Future<?> future) {
        return assertInstanceOf(type, assertThrows(ExecutionException.class, future::get).getCause());
    }
}
