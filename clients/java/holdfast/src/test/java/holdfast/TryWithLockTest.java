package holdfast;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.Holdfast.Result;
import holdfast.testing.Relay;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The outcomes of tryWithLock. */
class TryWithLockTest extends TryTestBase {
    @Test
    void doneWithEachFormOfWork() throws Exception {
        assertEquals(key, client.tryCallWithLock(key, Grant::key).get());
        assertEquals(key, client.tryCallWithLock(key, grant -> grant.key()).get());
        assertOutcome("done", client.tryCallWithLock(key, grant -> null));
        assertOutcome("done", client.tryWithLock(key, grant -> assertFalse(isFree())));
        assertOutcome("done", client.tryWithLock(key, grant -> grant.token()));
        assertOutcome("done", client.tryWithLock(key, Grant::close));
        assertTrue(isFree());
    }

    @Test
    void leaseIsExtendedUntilTheMaximumHold() throws Exception {
        Result<?> result = client.tryWithLock(key, DEFAULTS.lease(ofSeconds(3)).maxHold(ofMillis(3200)), grant -> new CountDownLatch(1).await());
        LockLostException loss = assertOutcome("lost", LockLostException.class, result);
        assertEquals(LossReason.MAX_HOLD, loss.reason());
        assertInstanceOf(InterruptedException.class, loss.getSuppressed()[0]);
        assertFalse(Thread.interrupted());
    }

    @Test
    void busyUntilTheKeyIsReleased() throws Exception {
        Grant held = other.acquire(key);
        assertOutcome("busy", NotAcquiredException.class, client.tryWithLock(key, MUST_NOT_RUN));
        assertOutcome("busy", NotAcquiredException.class, client.tryWithLock(key, DEFAULTS.maxWait(ofMillis(50)), MUST_NOT_RUN));
        Future<Result<String>> waiter = inThread(() -> client.tryCallWithLock(key, DEFAULTS.maxWait(ofMinutes(1)), Grant::key));
        awaitWaiters(1);
        held.close();
        assertOutcome("done", waiter.get());
    }

    /** The cases run together, because most take the 5.5 s that an acquire allows for a failover. */
    @Test
    void outageIsNeverBusy() throws Exception {
        try (ScriptedNode node = forgetfulNode();
                Holdfast silent = clientOf(node);
                Relay failing = new Relay(server);
                Holdfast dropped = server.builder().addresses(failing.address()).configuredAddressesOnly(true).patient(true).build()) {
            other.acquire(key);
            List<Future<Result<Void>>> calls = new ArrayList<>();
            calls.add(inThread(() -> dropped.tryWithLock(key, DEFAULTS.maxWait(ofSeconds(5)), MUST_NOT_RUN)));
            awaitWaiters(1);
            failing.down();
            node.withholds = true;
            relay.refuse(key, Reply.UNAVAILABLE, Integer.MAX_VALUE); // so the retries outlast the wait
            for (Holdfast caller : List.of(silent, dropped, relayed)) {
                calls.add(inThread(() -> caller.tryWithLock(key, MUST_NOT_RUN)));
                calls.add(inThread(() -> caller.tryWithLock(key, DEFAULTS.maxWait(ofMillis(500)), MUST_NOT_RUN)));
            }
            for (Future<Result<Void>> call : calls) {
                Exception error = assertOutcome("unavailable", HoldfastException.class, call.get());
                assertInstanceOf(NoActiveException.class, error instanceof NotAcquiredException ? error.getCause() : error);
            }
        }
    }

    @Test
    void serverLimitIsUnavailable() throws Exception {
        relay.refuse(key, Reply.LIMIT, 1);
        assertOutcome("unavailable", ServerException.class, relayed.tryWithLock(key, MUST_NOT_RUN));
        awaitWarning("the work has not run: acquire \"" + key);
    }

    @Test
    void grantThatEndsBeforeTheWorkIsUnavailable() throws Exception {
        assertOutcome("unavailable", LockLostException.class, client.tryWithLock(key, DEFAULTS.maxHold(Duration.ofNanos(1)), MUST_NOT_RUN));
        try (ScriptedNode node = forgetfulNode(); Holdfast late = clientOf(node)) {
            node.leaseMillis = 0;
            assertOutcome("unavailable", NotAcquiredException.class, late.tryWithLock(key, MUST_NOT_RUN));
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {Reply.FORBIDDEN, Reply.MISMATCH, Reply.UPGRADE_NEEDED})
    void refusalIsThrown(int code) {
        relay.refuse(key, code, 1);
        assertEquals(code, assertThrows(ServerException.class, () -> relayed.tryWithLock(key, MUST_NOT_RUN)).code());
    }

    @Test
    void closeLosesTheLockAndRefusesTheNextCall() throws Exception {
        assertEquals(LossReason.CLOSED, assertOutcome("lost", LockLostException.class, client.tryWithLock(key, grant -> client.close())).reason());
        assertThrows(ClosedException.class, () -> client.tryWithLock(key, MUST_NOT_RUN));
    }

    @Test
    void forcedReleaseInterruptsTheWork() throws Exception {
        CountDownLatch started = new CountDownLatch(1);
        Future<Result<Void>> call = inThread(() -> client.tryWithLock(key, grant -> {
            started.countDown();
            new CountDownLatch(1).await();
        }));
        started.await();
        server.forceRelease(key);
        assertEquals(LossReason.FORCED, assertOutcome("lost", LockLostException.class, call.get()).reason());
        awaitWarning("lost the lock \"" + key);
    }

    @Test
    void lossThatOnlyAReleaseFinds() throws Exception {
        List<Holdfast.Task<?>> works = List.of(grant -> {}, Grant::close, Grant::releaseAsync,
                grant -> assertThrows(LockLostException.class, grant::close), grant -> raise(new IOException()));
        try (ScriptedNode node = forgetfulNode(); Holdfast denied = clientOf(node)) {
            for (Holdfast.Task<?> work : works) {
                assertOutcome("lost", LockLostException.class, denied.tryWithLock(key, work));
            }
            assertThrows(AssertionError.class, () -> denied.tryWithLock(key, grant -> fail("a loss does not hide an Error")));
            assertOutcome("lost", denied.tryWithLock(key, grant -> raise(new InterruptedException())));
            assertTrue(Thread.interrupted(), "the caller's interrupt was swallowed");
        }
    }

    @Test
    void failedReleaseIsDoneAndLogged() throws Exception {
        assertOutcome("done", relayed.tryWithLock(key, grant -> {
            relay.down();
            grant.hold.core.workers.log.execute(() -> LockSupport.parkNanos(300 * Time.MILLI)); // a slow log
        }));
        assertTrue(logs.text().contains("release \"" + key + "\": no active node"), logs.text()); // already, as the program may end now
    }

    @Test
    void errorOfTheWorkPassesThrough() throws Exception {
        for (Exception error : List.of(new IOException(), new InterruptedException(), new NoActiveException("of an inner lock"))) {
            assertSame(error, assertThrows(Exception.class, () -> client.tryWithLock(key, grant -> raise(error))));
            assertTrue(isFree());
        }
    }

    @Test
    void errorOfAnInnerLockOnTheSameKeyPassesThrough() throws Exception {
        assertThrows(NotAcquiredException.class, () -> client.tryWithLock(key, grant -> other.tryWithLock(key, MUST_NOT_RUN).get()));
        assertThrows(NotAcquiredException.class, () -> client.tryWithLock(key, grant -> client.tryWithLock(key, MUST_NOT_RUN).get()));
        LockOptions shared = DEFAULTS.shared();
        assertThrows(LockLostException.class, () -> client.tryWithLock(key, shared, grant -> other.withLock(key, shared, inner -> other.close())));
        NoActiveException outage = assertThrows(NoActiveException.class,
                () -> client.tryWithLock(key, shared, grant -> relayed.withLock(key, shared, inner -> relay.down())));
        assertEquals(NoActiveException.class, outage.getClass());
    }

    @Test
    void interruptEndsTheWait() throws Exception {
        other.acquire(key);
        FutureTask<?> call = new FutureTask<>(() -> client.tryWithLock(key, DEFAULTS.maxWait(ofMinutes(1)), MUST_NOT_RUN));
        Thread thread = start(call);
        awaitWaiters(1);
        thread.interrupt();
        assertFails(InterruptedException.class, call);
        awaitWaiters(0);
    }

    @Test
    void optionsReachTheServer() throws Exception {
        CountDownLatch contended = new CountDownLatch(1);
        LockOptions semaphore = EXTENDED.slots(3).weight(2);
        LockOptions options = semaphore.lease(ofHours(1)).value("v").ticket("0123456789abcdef".getBytes());
        client.tryWithLock(key, options.onContended((grant, waiters) -> contended.countDown()), grant -> {
            assertEquals("v", holder().value());
            assertEquals(2, holder().weight());
            assertTrue(holder().remaining().toMinutes() > 50);
            assertOutcome("done", other.tryWithLock(key, DEFAULTS.slots(4).resize(), inner -> {}));
            other.acquireAsync(key, semaphore);
            contended.await();
            assertEquals(grant.token(), relayed.acquire(key, options).token());
        }).get();
        assertTrue(client.tryCallWithLock("bound", DEFAULTS.bound(), grant -> grant.hold.boundConnection() != null).get());
    }

    @Test
    void anyOwnerIsAccepted() throws Exception {
        String emoji = Character.toString(0x1F600);
        String[][] labels = {
            {null, "client"},
            {"", "client"},
            {"a\0\t\n\u001f\u007f \u0085", "a_____ \u0085"},
            {"\udc00" + emoji + "\ud800", "_" + emoji + "_"},
            {"o".repeat(256), "o".repeat(255)},
            {emoji.repeat(64), emoji.repeat(63)},
        };
        for (String[] label : labels) {
            assertEquals(label[1], client.tryCallWithLock(key, DEFAULTS.owner(label[0]), grant -> holder().owner()).get());
            assertEquals(label[1], client.callWithLock(key, DEFAULTS.owner(label[0]), grant -> holder().owner()));
        }
    }

    private static void raise(Exception error) throws Exception {
        throw error;
    }
}
