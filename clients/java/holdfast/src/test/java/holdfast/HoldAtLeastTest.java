package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What keeps a key held for its minimum hold, and what does not. */
class HoldAtLeastTest extends TryTestBase {
    private static final LockOptions TEN_MINUTES = DEFAULTS.holdAtLeast(ofMinutes(10));

    @Test
    void failedJobIsNotRepeatedByOtherHosts() throws Exception {
        assertThrows(IOException.class, () -> client.tryWithLock(key, TEN_MINUTES, grant -> {
            throw new IOException();
        }));
        client.close();
        assertOutcome("busy", other.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
        assertOutcome("busy", relayed.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
        assertHeldForAbout(10);
    }

    /** To the server, a connection that ends for good is a crash. */
    @Test
    void survivesACrashAfterSeveralExtensions() throws Exception {
        assertOutcome("done", relayed.tryWithLock(key, TEN_MINUTES, grant -> {
            assertHeldForAbout(10);
            for (int i = 0; i < 3; i++) {
                Extension automatic = new Extension(grant.hold, grant.hold.lease.length, Extension.Kind.AUTOMATIC);
                grant.hold.core.loop.execute(() -> grant.hold.enqueue(automatic));
                automatic.result.get();
                grant.extend(ofHours(1));
                grant.extend(ofSeconds(3));
            }
            assertTrue(grant.remaining().toMinutes() >= 8);
            relay.down();
        }));
        assertHeldForAbout(10);
    }

    @Test
    void countsFromTheGrantAndNotFromTheFirstExtension() throws Exception {
        long nanos = client.tryCallWithLock(key, TEN_MINUTES, grant -> grant.hold.lease.timeToFloor(grant.hold.granted)).get();
        assertEquals(ofMinutes(10), Duration.ofNanos(nanos));
    }

    @Test
    void firstExtensionKeepsTheLongerLeaseOfARepeatedTicket() throws Exception {
        byte[] ticket = new byte[16];
        ticket[0] = 1;
        other.acquire(key, DEFAULTS.autoExtend(false).ticket(ticket)).extend(ofHours(1));
        client.tryWithLock(key, TEN_MINUTES.ticket(ticket), grant -> assertHeldForAbout(60)).get();
    }

    @Test
    void zeroIsAllowedForABoundLock() throws Exception {
        assertOutcome("done", client.tryWithLock(key, DEFAULTS.bound().holdAtLeast(Duration.ZERO), Grant::key));
    }

    @Test
    void survivesClose() throws Exception {
        assertOutcome("lost", client.tryWithLock(key, TEN_MINUTES, grant -> client.close()));
        assertHeldForAbout(10);
    }

    @Test
    void retriedReleaseKeepsIt() throws Exception {
        assertOutcome("done", relayed.tryWithLock(key, TEN_MINUTES.lease(ofHours(1)), grant -> relay.refuse(key, Reply.LIMIT, 2)));
        await("the release", () -> holder().remaining().toMinutes() < 30);
        assertHeldForAbout(10);
    }

    @Test
    void endsALongerLeaseOnlyAfterTheWork() throws Exception {
        client.tryWithLock(key, TEN_MINUTES.lease(ofHours(1)), grant -> assertHeldForAbout(60)).get();
        assertHeldForAbout(10);
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 200})
    void keyIsFreeAfterWorkThatOutlastsIt(int millis) throws Exception {
        assertOutcome("done", client.tryWithLock(key, DEFAULTS.holdAtLeast(ofMillis(millis)), grant -> Thread.sleep(millis)));
        assertTrue(isFree());
    }

    @Test
    void releaseByTheWorkOverridesIt() throws Exception {
        assertOutcome("done", client.tryWithLock(key, TEN_MINUTES, Grant::close));
        assertTrue(isFree());
        assertOutcome("done", relayed.tryWithLock(key, TEN_MINUTES, grant -> {
            relay.refuse(key, Reply.LIMIT, 2);
            assertThrows(HoldfastException.class, grant::close);
        }));
        await("the retried release", this::isFree);
        assertOutcome("done", client.tryWithLock(key, TEN_MINUTES, grant -> grant.releaseAfter(ofMinutes(5))));
        assertHeldForAbout(5);
    }

    @Test
    void failedDelayOfTheWorkIsNotTurnedIntoARelease() throws Exception {
        byte[] ticket = new byte[16];
        ticket[0] = 2;
        assertOutcome("done", client.tryWithLock(key, DEFAULTS.lease(ofMinutes(10)).ticket(ticket),
                grant -> assertThrows(ServerException.class, () -> grant.releaseAfter(ofHours(1000)))));
        assertHeldForAbout(10);
    }

    @Test
    void timeAboveTheMaximumLeaseLeavesTheKeyFree() throws Exception {
        LockOptions tooLong = DEFAULTS.maxHold(ofHours(1000)).holdAtLeast(ofHours(1000));
        Exception error = assertThrows(ServerException.class, () -> client.tryWithLock(key, tooLong, MUST_NOT_RUN));
        assertTrue(error.getMessage().contains("lease"), error.getMessage());
        assertTrue(isFree());
    }

    @Test
    void failedFirstExtensionIsUnavailable() throws Exception {
        try (ScriptedNode node = forgetfulNode(); Holdfast caller = clientOf(node)) {
            assertOutcome("unavailable", LockLostException.class, caller.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
            node.extendError = Reply.LIMIT;
            assertOutcome("unavailable", ServerException.class, caller.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
            assertEquals(1, node.releases.get());
        }
    }

    @Test
    void unansweredFirstExtensionIsUnavailableBeforeTheLeaseEnds() throws Exception {
        try (ScriptedNode node = forgetfulNode(); Holdfast caller = clientOf(node)) {
            node.ignoresExtensions = true;
            Future<Holdfast.Result<Void>> call = inThread(() -> caller.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
            assertOutcome("unavailable", NoActiveException.class, call.get(3 * Call.OUTAGE_LIMIT, TimeUnit.NANOSECONDS));
            assertEquals(1, node.releases.get());
        }
    }

    @Test
    void interruptOrCloseDuringTheFirstExtensionIsThrown() throws Exception {
        try (ScriptedNode node = forgetfulNode(); Holdfast caller = clientOf(node)) {
            node.ignoresExtensions = true;
            FutureTask<?> interrupted = new FutureTask<>(() -> caller.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
            Thread thread = start(interrupted);
            await("the extension", () -> node.ignored.get() >= 1);
            thread.interrupt();
            assertFails(InterruptedException.class, interrupted);
            assertEquals(1, node.releases.get());

            Future<?> closed = inThread(() -> caller.tryWithLock(key, TEN_MINUTES, MUST_NOT_RUN));
            await("the extension", () -> node.ignored.get() >= 2);
            caller.close();
            assertFails(ClosedException.class, closed);
        }
    }

    @Test
    void invalidUsesAreRefused() {
        assertRefused("negative", () -> DEFAULTS.holdAtLeast(ofMillis(-1)));
        assertRefused("bound", () -> client.tryWithLock(key, TEN_MINUTES.bound(), MUST_NOT_RUN));
        assertRefused("maxHold", () -> client.tryWithLock(key, TEN_MINUTES.maxHold(ofMinutes(9)), MUST_NOT_RUN));
        assertRefused("only for tryWithLock",
                () -> client.withLock(key, TEN_MINUTES, MUST_NOT_RUN),
                () -> client.callWithLock(key, TEN_MINUTES, Grant::key),
                () -> client.withLockAsync(key, TEN_MINUTES, Grant::releaseAsync),
                () -> client.acquire(key, TEN_MINUTES),
                () -> client.acquireAsync(key, TEN_MINUTES),
                () -> client.tryAcquire(key, TEN_MINUTES),
                () -> client.acquireAll(List.of(key), TEN_MINUTES),
                () -> client.lock(key, TEN_MINUTES),
                () -> client.readWriteLock(key, TEN_MINUTES),
                () -> client.lead(key, TEN_MINUTES, MUST_NOT_RUN));
    }

    private static void assertRefused(String reason, Executable... calls) {
        for (Executable call : calls) {
            String message = assertThrows(IllegalArgumentException.class, call).getMessage();
            assertTrue(message.startsWith("holdAtLeast: ") && message.contains(reason), message);
        }
    }

    private void assertHeldForAbout(int minutes) throws InterruptedException {
        Duration remaining = holder().remaining();
        assertEquals(minutes, remaining.toMinutes(), 1, remaining.toString());
    }
}
