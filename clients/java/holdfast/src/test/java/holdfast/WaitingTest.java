package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofSeconds;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** A wait runs no other task, and no grant is kept from the code that waits for it. */
@Timeout(value = 40, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class WaitingTest extends ServerTestBase {
    @Test
    void waitInTheCommonPoolRunsNoOtherTask() {
        Cluster.run(Jvm.command(List.of("-XX:ActiveProcessorCount=4"), InCommonPool.class, server.address(0)));
    }

    @Test
    void waitWorksInAPoolThatCannotGrow() throws Exception {
        ForkJoinPool pool = new ForkJoinPool(1, ForkJoinPool.defaultForkJoinWorkerThreadFactory, null, false, 1, 1, 1, null, 1, SECONDS);
        Grant first = other.acquire(key);
        Future<String> result = pool.submit(() -> client.callWithLock(key, Grant::key));
        awaitWaiters(1);
        first.close();
        assertEquals(key, result.get());
        pool.shutdown();
    }

    @Test
    void blockedCallbacksDelayNeitherAGrantNorALoss() throws Exception {
        Semaphore gate = new Semaphore(0);
        try {
            Grant lost = client.acquire(key + "-lost");
            for (int i = 0; i < 600; i++) {
                lost.onLost(loss -> gate.acquireUninterruptibly());
            }
            CountDownLatch told = new CountDownLatch(1);
            lost.onLost(loss -> told.countDown());
            revoke(lost);
            client.withLockAsync(key, CompletableFuture::completedFuture).get(20, SECONDS);
            client.acquireAsync(key, EXTENDED).get().releaseAsync().get();
            told.await();
        } finally {
            gate.release(600);
        }
    }

    @Test
    void threadDoesNotWaitForItself() throws Exception {
        FencedLock lock = client.lock(key);
        Executable nested = () -> client.withLock(key, inner -> { });
        client.withLock(key, outer -> client.withLock(key + "-between", between -> {
            for (Executable call : List.of(nested, lock::lock, () -> client.acquire(key, DEFAULTS.shared()), () -> client.lead(key, g -> { }))) {
                assertThrows(IllegalStateException.class, call);
            }
            assertThrows(NotAcquiredException.class, () -> client.withLock(key, DEFAULTS.maxWait(ofSeconds(600)), inner -> { }));
            assertFalse(lock.tryLock());
        }));
        lock.lock();
        assertThrows(IllegalStateException.class, nested);
        lock.unlock();
        assertTrue(isFree());
    }

    @Test
    void asynchronousWorkDoesNotWaitForItself() throws Exception {
        client.withLockAsync(key, outer -> CompletableFuture.completedFuture(
                assertThrows(IllegalStateException.class, () -> client.withLock(key, inner -> { })))).get(20, SECONDS);
        assertTrue(isFree());
    }

    @Test
    void nestingThatCanBeGrantedIsAllowed() throws Exception {
        for (LockOptions options : List.of(DEFAULTS.shared(), DEFAULTS.slots(2))) {
            client.withLock(key, options, outer -> client.withLock(key, options, inner -> { }));
        }
        client.withLock(key, outer -> {
            outer.close();
            client.withLock(key, inner -> { });
        });
    }

    @ParameterizedTest
    @CsvSource({"plain, plain, true", "plain, shared, true", "shared, plain, true", "one slot, one slot, true", "a, b, true", "a, plain, true",
        "shared, shared, false", "two slots, two slots, false", "a, a, false"})
    void nestingIsRefusedOnlyIfItCannotBeGranted(String outer, String inner, boolean refused) throws Exception {
        Map<String, LockOptions> options = Map.of("plain", DEFAULTS, "shared", DEFAULTS.shared(), "one slot", DEFAULTS.slots(1),
                "two slots", DEFAULTS.slots(2));
        LockOptions second = options.getOrDefault(inner, withTicket(inner));
        client.withLock(key, options.getOrDefault(outer, withTicket(outer)), grant -> {
            client.withLock(key + "-earlier", earlier -> { });
            if (refused) {
                assertThrows(IllegalStateException.class, () -> client.acquire(key, second));
            } else {
                assertTrue(client.acquire(key, second).isHeld());
            }
        });
    }

    @Test
    void anotherClientIsRefusedOnlyOnTheSameCluster() throws Exception {
        try (Cluster elsewhere = Cluster.single(); Holdfast unrelated = elsewhere.builder().build()) {
            client.withLock(key, outer -> {
                assertThrows(IllegalStateException.class, () -> other.withLock(key, inner -> { }));
                assertThrows(IllegalStateException.class, () -> other.acquire(key));
                assertTrue(other.tryWithLock(key, inner -> { }).isBusy());
                unrelated.withLock(key, inner -> { });
            });
        }
        client.withLock(key, DEFAULTS.shared(), outer -> other.withLock(key, DEFAULTS.shared(), inner -> { }));
    }

    /** Another thread can release the grant. */
    @ParameterizedTest
    @ValueSource(strings = {"limit", "future", "other thread"})
    void otherWaitsForAnOwnKeyJoinTheQueue(String kind) throws Exception {
        client.withLock(key, outer -> {
            start(() -> {
                awaitWaiters(1);
                outer.close();
            });
            Grant next = switch (kind) {
                case "limit" -> client.acquire(key, DEFAULTS.maxWait(ofSeconds(600)));
                case "future" -> client.acquireAsync(key, EXTENDED).get();
                default -> inThread(() -> other.acquire(key)).get();
            };
            assertTrue(next.token() > outer.token());
        });
    }

    @Test
    void lockViewExcludesOnlyWhatItKeepsFromBeingGranted() throws Exception {
        FencedLock reader = client.readWriteLock(key).readLock();
        reader.lock();
        client.withLock(key, DEFAULTS.shared(), grant -> { });
        LockOptions limited = DEFAULTS.maxWait(ofSeconds(600));
        assertThrows(NotAcquiredException.class, () -> client.withLock(key, limited, grant -> { }));
        assertThrows(NotAcquiredException.class, () -> client.lead(key, limited, grant -> { }));
        assertThrows(IllegalStateException.class, () -> client.acquireAll(List.of("a/" + key, key)));
        await("the release of the first key", () -> client.status().held() == 1);
        revoke(reader.grant());
        assertEquals(key, client.callWithLock(key, Grant::key));
    }

    @Test
    void threadThatHasStartedAsynchronousWorkMayWaitForItsKey() throws Exception {
        Hold hold = client.acquire(key).hold;
        assertTrue(new Block(hold).<Boolean>runWithoutInterrupt(grant -> Block.excludes(hold.core, hold.ticket)));
        assertFalse(Block.excludes(hold.core, hold.ticket));
    }

    @Test
    void everyFutureWaitsWithoutRunningOtherTasks() throws Exception {
        Grant grant = client.acquire(key);
        for (CompletableFuture<?> future : List.of(grant.extendAsync(ofSeconds(60)), grant.releaseAsync(), client.acquireAsync(key, EXTENDED),
                client.withLockAsync(key, CompletableFuture::completedFuture))) {
            assertInstanceOf(ExposedFuture.class, future.thenRun(() -> { }));
        }
    }

    @Test
    void acquireInAPoolOutlastsATimeoutAndAnInterruptOfItsFuture() throws Exception {
        ForkJoinPool pool = new ForkJoinPool(1);
        Grant first = other.acquire(key, DEFAULTS.autoExtend());
        CompletableFuture<Grant> future = client.acquireAsync(key, EXTENDED);
        CompletableFuture.runAsync(() -> {
            int dependents = future.getNumberOfDependents();
            assertThrows(TimeoutException.class, () -> future.get(1, MILLISECONDS));
            assertEquals(dependents, future.getNumberOfDependents(), "polling fills the heap");
            for (Executable wait : List.<Executable>of(future::get, () -> future.get(600, SECONDS))) {
                Thread.currentThread().interrupt();
                assertThrows(InterruptedException.class, wait);
                assertFalse(Thread.interrupted());
            }
            pool.execute(first::close); // which needs a spare thread
            Thread.currentThread().interrupt();
            assertTrue(future.join().isHeld());
            assertTrue(Thread.interrupted());
        }, pool).get();
        pool.shutdown();
    }

    private static LockOptions withTicket(String name) {
        return EXTENDED.ticket("%16s".formatted(name).getBytes(UTF_8));
    }

    /** Makes each kind of wait on a thread of the common pool that has a task in its queue. */
    static final class InCommonPool {
        private InCommonPool() {}

        public static void main(String[] arguments) throws Exception {
            Holdfast client = Holdfast.builder().addresses(arguments[0]).build();
            Semaphore never = new Semaphore(0);
            for (int i = 1; i < ForkJoinPool.getCommonPoolParallelism(); i++) { // so that no idle thread steals the task
                int busy = i;
                ForkJoinPool.commonPool().execute(never::acquireUninterruptibly);
                await("a busy thread", () -> never.getQueueLength() == busy);
            }
            Grant grant = client.acquire("pool/held");
            List<Executable> waits = List.of(() -> client.acquire("pool/a"), client.lock("pool/b")::lock, () -> client.holders("pool/a"),
                    () -> client.acquireAsync("pool/c", EXTENDED).thenApply(Grant::key).join(), () -> client.acquireAsync("pool/d", EXTENDED).get(),
                    () -> client.acquireAsync("pool/e", EXTENDED).get(30, SECONDS),
                    () -> assertThrows(TimeoutException.class, () -> client.acquireAsync("pool/held", EXTENDED).get(10, MILLISECONDS)),
                    () -> grant.extend(ofSeconds(60)), grant::close, client::close);
            CompletableFuture.runAsync(() -> assertNoOtherTaskRuns(waits)).get(30, SECONDS);
        }

        private static void assertNoOtherTaskRuns(List<Executable> waits) {
            Thread waiter = Thread.currentThread();
            AtomicBoolean ranHere = new AtomicBoolean();
            for (Executable wait : waits) {
                CompletableFuture.runAsync(() -> ranHere.compareAndSet(false, Thread.currentThread() == waiter));
                assertDoesNotThrow(wait);
                assertFalse(ranHere.get(), "wait " + waits.indexOf(wait));
            }
        }
    }
}
