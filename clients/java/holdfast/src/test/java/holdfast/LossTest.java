package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** What a program sees when it loses a lock, and what must not make it lose one. */
class LossTest extends ServerTestBase {
    private static final long NEVER = 600_000;

    @Test
    void lossIsReportedOnce() throws Exception {
        Grant grant = client.acquire(key);
        BlockingQueue<LockLostException> losses = new LinkedBlockingQueue<>();
        grant.onLost(losses::add);
        server.forceRelease(key);
        LockLostException loss = losses.take();
        assertEquals(List.of(key, grant.token(), LossReason.FORCED), List.of(loss.key(), loss.token(), loss.reason()));
        assertThrows(LockLostException.class, () -> grant.extend(ofSeconds(1)));
        assertThrows(LockLostException.class, grant::close);
        grant.close();
        client.close();
        CompletableFuture<LockLostException> late = new CompletableFuture<>();
        grant.onLost(late::complete);
        assertEquals(LossReason.FORCED, late.get().reason());
        assertNull(losses.poll());
    }

    @Test
    void plainGrantExpires() throws Exception {
        Grant grant = client.acquire(key);
        CompletableFuture<LockLostException> loss = new CompletableFuture<>();
        grant.onLost(loss::complete);
        grant.extendAsync(ofMillis(100));
        other.acquire(key).close();
        assertFalse(grant.isHeld());
        assertEquals(LossReason.EXPIRED, loss.get().reason());
    }

    @Test
    void maxHoldEndsTheWorkAndFreesTheKey() throws Exception {
        LockOptions options = DEFAULTS.lease(ofSeconds(600)).maxHold(ofMillis(200));
        LockLostException loss = assertThrows(LockLostException.class, () -> client.withLock(key, options, grant -> Thread.sleep(NEVER)));
        assertEquals(LossReason.MAX_HOLD, loss.reason());
        other.acquire(key).close();
    }

    @Test
    void withLockPassesOnResultsAndExceptions() throws Exception {
        assertEquals(key, client.callWithLock(key, Grant::key));
        assertEquals(key, client.withLockAsync(key, grant -> CompletableFuture.completedFuture(grant.key())).get());
        IOException failure = new IOException();
        assertSame(failure, assertThrows(IOException.class, () -> client.withLock(key, grant -> {
            throw failure;
        })));
        assertSame(failure, assertFails(IOException.class, client.withLockAsync(key, grant -> CompletableFuture.failedFuture(failure))));
        assertFails(NullPointerException.class, client.withLockAsync(key, grant -> null));
        assertTrue(isFree());
    }

    @Test
    void lossInterruptsTheWork() {
        LockLostException loss = assertThrows(LockLostException.class, () -> client.withLock(key, grant -> {
            start(() -> revoke(grant));
            Thread.sleep(NEVER);
        }));
        assertInstanceOf(InterruptedException.class, loss.getSuppressed()[0]);
        assertFalse(Thread.interrupted());
    }

    @Test
    void interruptOfAnInnerLossEndsWithTheInnerCall() throws Exception {
        client.withLock(key, outer -> {
            assertThrows(LockLostException.class, () -> client.withLock(key + "-inner", LossTest::loseAndKeepInterrupt));
            assertFalse(Thread.currentThread().isInterrupted());
        });
    }

    @Test
    void interruptOfAnOuterLossOutlastsTheInnerCall() {
        for (Holdfast innerClient : List.of(client, other)) {
            assertThrows(LockLostException.class, () -> client.withLock(key, outer -> {
                assertThrows(LockLostException.class, () -> innerClient.withLock(key + "-inner", inner -> {
                    loseAndKeepInterrupt(outer);
                    start(() -> revoke(inner));
                    while (inner.isHeld()) {
                        Thread.yield();
                    }
                }));
                assertTrue(Thread.currentThread().isInterrupted());
            }));
            assertFalse(Thread.interrupted());
        }
    }

    @Test
    void innerCallOnAnotherClientKeepsTheInterruptOfALaterLoss() {
        assertThrows(LockLostException.class, () -> client.withLock(key, outer -> {
            assertThrows(LockLostException.class, () -> other.withLock(key + "-inner", inner -> {
                loseAndKeepInterrupt(inner);
                Thread.interrupted();
                loseAndKeepInterrupt(outer);
            }));
            assertTrue(Thread.currentThread().isInterrupted());
        }));
        assertFalse(Thread.interrupted());
    }

    @Test
    void withLockAsyncFailsAfterALoss() {
        assertFails(LockLostException.class, client.withLockAsync(key, grant -> {
            revoke(grant);
            return CompletableFuture.completedFuture("unprotected");
        }));
    }

    @Test
    void leaderCampaignsAgainAfterALoss() throws Exception {
        List<Long> terms = new ArrayList<>();
        client.lead(key, grant -> {
            assertFalse(Thread.currentThread().isInterrupted());
            terms.add(grant.token());
            if (terms.size() == 1) {
                loseAndKeepInterrupt(grant);
            }
        });
        assertTrue(terms.size() == 2 && terms.get(1) > terms.get(0) && isFree());
        assertThrows(InterruptedException.class, () -> client.lead(key, grant -> {
            Thread.currentThread().interrupt();
            Thread.sleep(NEVER);
        }));
        assertTrue(isFree());
    }

    @Test
    void blockedCallbacksObserverAndCommonPoolCostNoLease() throws Exception {
        Semaphore gate = new Semaphore(0);
        try (Holdfast busy = server.builder().observer(event -> gate.acquireUninterruptibly()).build()) {
            for (int i = 0; i <= ForkJoinPool.getCommonPoolParallelism(); i++) {
                ForkJoinPool.commonPool().execute(gate::acquireUninterruptibly);
            }
            Grant lost = busy.acquire(key + "-lost");
            for (int i = 0; i < 300; i++) { // more than there are callback threads
                lost.onLost(loss -> gate.acquireUninterruptibly());
            }
            revoke(lost);
            await("the callbacks", () -> gate.getQueueLength() > 256);
            busy.withLock(key, DEFAULTS.lease(ofSeconds(2)), grant -> {
                assertThrows(NotAcquiredException.class, () -> other.acquire(key, DEFAULTS.maxWait(ofMillis(2200))));
            });
            assertThrows(LockLostException.class, () -> busy.withLock(key, LossTest::loseAndKeepInterrupt));
        } finally {
            gate.release(1_000_000);
        }
    }

    @Test
    void workThatIsCancelledBeforeItStartsNeverRuns() throws Exception {
        Semaphore gate = new Semaphore(0);
        AtomicBoolean ran = new AtomicBoolean();
        try {
            WorkerPool callbacks = client.acquire(key + "-first").hold.core.workers.callbacks;
            exhaust(callbacks, gate);
            Future<Boolean> result = client.withLockAsync(key, grant -> CompletableFuture.completedFuture(ran.getAndSet(true)));
            await("the grant", () -> client.status().held() == 2);
            assertTrue(result.cancel(false));
            other.acquire(key, DEFAULTS.maxWait(ofSeconds(20))).close();
            gate.release(1000);
            client.acquireAsync(key).get().close();
            assertFalse(ran.get());
        } finally {
            gate.release(1000);
        }
    }

    /** Returns with the thread's interrupt status set. */
    private static void loseAndKeepInterrupt(Grant grant) {
        start(() -> revoke(grant));
        while (!Thread.currentThread().isInterrupted()) {
            LockSupport.park();
        }
    }
}
