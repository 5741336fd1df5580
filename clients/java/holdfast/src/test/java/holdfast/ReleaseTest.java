package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Relay;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Releases that meet an outage. */
class ReleaseTest extends ServerTestBase {
    private static final LockOptions LONG = DEFAULTS.lease(ofSeconds(600));
    private static final int INVALID = 4; // the error code

    private Relay relay;

    @BeforeEach
    void connectThroughRelay() throws IOException {
        relay = new Relay(server);
        client.close();
        client = server.builder().addresses(relay.address()).build();
    }

    /** For tests that wait for a release to time out. On a busy machine, it is too short for one that needs a response. */
    private void shortenReleaseRetry() {
        client.close();
        client = server.builder().addresses(relay.address()).releaseRetry(ofMillis(500)).build();
    }

    @AfterEach
    void closeRelay() throws IOException {
        relay.close();
    }

    @Test
    void failedReleaseIsReportedAsSuchAndContinues() {
        shortenReleaseRetry();
        NoActiveException error = assertThrows(NoActiveException.class, () -> client.withLock(key, LONG, grant -> relay.down()));
        relay.up();
        await("the release", this::isFree);
        assertEquals(ReleaseFailedException.class, error.getClass());
        assertTrue(error.isReleaseFailure());
    }

    @Test
    void interruptedAcquireAllReleasesItsKeysAfterAnOutage() throws Exception {
        shortenReleaseRetry();
        String busy = other.acquire(key + "-busy", LONG).key();
        Grant clock = client.acquire(key + "-clock", LONG);
        Thread waiter = start(new FutureTask<>(() -> client.acquireAll(List.of(key, busy), LONG)));
        await("the wait for the second key", () -> count(server, busy, "waiters_total") == 1);
        relay.down();
        waiter.interrupt();
        waiter.join();
        assertThrows(ReleaseFailedException.class, clock::close); // so the release retry time has passed
        relay.up();
        await("the release", this::isFree);
    }

    @Test
    void closedClientFailsAReleaseAndAnAcquireDifferently() throws Exception {
        shortenReleaseRetry();
        Grant grant = client.acquire(key, LONG);
        relay.down();
        assertThrows(NoActiveException.class, grant::close);
        client.close();
        assertTrue(assertThrows(ClosedException.class, grant::close).isReleaseFailure());
        assertFalse(assertThrows(ClosedException.class, () -> client.acquire(key)).isReleaseFailure());
    }

    @Test
    void failedReleaseAfterKeepsItsDeadlineThroughClose() throws Exception {
        shortenReleaseRetry();
        Grant grant = client.acquire(key, LONG);
        relay.down();
        assertThrows(NoActiveException.class, () -> grant.releaseAfter(ofSeconds(100)));
        assertThrows(NoActiveException.class, grant::close);
        relay.up();
        await("the final extension", () -> remainingMillis() < 100_000);
        assertTrue(remainingMillis() > 50_000 && remainingMillis() < 99_500);
    }

    @Test
    void failedReleaseOfAnOwnTicketDoesNotContinue() throws Exception {
        shortenReleaseRetry();
        Grant grant = client.acquire(key, LONG.ticket("0123456789abcdef".getBytes(UTF_8)));
        relay.down();
        assertThrows(NoActiveException.class, grant::close);
        relay.up();
        client.awaitReady(ofSeconds(30));
        client.close(); // which waits for pending releases
        assertFalse(isFree());
    }

    @Test
    void releaseAfterFailsWhileAShorterExtensionMayArrive() throws Exception {
        Grant grant = client.acquire(key, LONG);
        relay.drop(key, 1);
        grant.extend(ofSeconds(60));
        assertThrows(NoActiveException.class, () -> grant.releaseAfter(ofSeconds(300)));
        await("the final extension", () -> remainingMillis() > 200_000);
    }

    @Test
    void closeKeepsTheDeadlineOfAnOwnTicketThatANodeHasConfirmed() throws Exception {
        try (Grant grant = client.acquire(key, LONG.ticket("0011223344556677".getBytes(UTF_8)))) {
            relay.drop(key, 1);
            grant.extend(ofSeconds(60));
            assertThrows(ReleaseFailedException.class, () -> grant.releaseAfter(ofSeconds(300)));
        }
        assertFalse(isFree());
    }

    @Test
    void releaseAfterFailsWhileAnEarlierReleaseMayArrive() throws Exception {
        shortenReleaseRetry();
        Grant grant = client.acquire(key, LONG.ticket("fedcba9876543210".getBytes(UTF_8)));
        relay.drop(key, Integer.MAX_VALUE);
        assertThrows(ReleaseFailedException.class, grant::close);
        relay.down(); // or it could still pass on a release that it has not read yet
        relay.drop(key, 0);
        relay.up();
        client.awaitReady(ofSeconds(30));
        assertEquals(1, client.holders(key).total());
        assertThrows(ReleaseFailedException.class, () -> grant.releaseAfter(ofSeconds(300)));
    }

    @Test
    void releaseAfterSucceedsBehindAShorterExtensionOnItsConnection() throws Exception {
        Grant grant = other.acquire(key, LONG);
        CompletableFuture.supplyAsync(() -> {
            grant.extendAsync(ofSeconds(60));
            return grant.hold.releases.release(300 * Time.SECOND);
        }, grant.hold.core.loop::execute).get().get();
        assertTrue(remainingMillis() > 200_000);
    }

    /** The outage outlasts the release retry time, the first lease and the maximum hold. */
    @Test
    void releaseContinuesWhileTheServerMayKeepTheGrant() throws Exception {
        shortenReleaseRetry();
        Grant extended = client.acquire(key + "/extended", DEFAULTS.lease(ofSeconds(3)));
        extended.extend(ofSeconds(600));
        Grant shortened = client.acquire(key + "/shortened", LONG);
        Grant limited = client.acquire(key + "/limited", LONG.autoExtend().maxHold(ofSeconds(3)));
        Grants all = client.acquireAll(List.of(key + "/a", key + "/b"), LONG);
        FencedLock lock = client.lock(key + "/lock", LONG);
        lock.lock();
        relay.drop(key, Integer.MAX_VALUE);
        assertThrows(LockLostException.class, () -> shortened.extend(ofMillis(1))); // which never reaches the node
        relay.down();
        assertThrows(ReleaseFailedException.class, all::close);
        assertFails(ReleaseFailedException.class, extended.releaseAsync());
        await("the maximum hold", () -> !limited.isHeld());
        assertThrows(LockLostException.class, limited::close);
        assertThrows(ReleaseFailedException.class, lock::unlock);
        relay.drop(key, 0);
        relay.up();
        for (String name : List.of("extended", "shortened", "limited", "a", "b", "lock")) {
            await("the release of " + name, () -> other.holders(key + "/" + name).total() == 0);
        }
    }

    @ParameterizedTest
    @CsvSource({"3, 1, true", "5, 2, true", "4, 1, false"}) // not allowed; limit reached; invalid
    void refusedReleaseContinuesIfTheRefusalCanPass(int code, int refusals, boolean continues) throws Exception {
        Grant grant = client.acquire(key, LONG);
        relay.refuse(key, code, refusals);
        ServerException refusal = assertThrows(ServerException.class, grant::close);
        assertEquals(code, refusal.code());
        assertTrue(refusal.isReleaseFailure());
        client.close(); // which gives it one more second
        assertEquals(continues, isFree());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void repeatOfARefusedReleaseIsNoLoss(boolean continues) throws Exception {
        Grant grant = client.acquire(key, LONG);
        relay.refuse(key, continues ? Reply.LIMIT : INVALID, 1);
        assertThrows(ServerException.class, grant::close);
        await("the response", () -> isFree() == continues && isIdle(grant.hold.core));
        grant.close();
        assertTrue(isFree());
    }

    @ParameterizedTest
    @CsvSource({"0, 100", "100, 300", "300, 100"})
    void releaseAfterReplacesAReleaseThatHasFailed(int first, int second) throws Exception {
        shortenReleaseRetry();
        Grant grant = client.acquire(key, LONG);
        relay.down();
        await("the outage", () -> client.status().active().isEmpty());
        assertThrows(ReleaseFailedException.class, () -> grant.releaseAfter(ofSeconds(first)));
        assertThrows(ReleaseFailedException.class, () -> grant.releaseAfter(ofSeconds(second)));
        relay.up();
        client.awaitReady(ofSeconds(30));
        client.close();
        assertEquals(second - 20, remainingMillis() / 1000.0, 20);
    }

    @ParameterizedTest
    @CsvSource({"0, false", "100, false", "400, true"})
    void releaseAfterAllowsForAnUnansweredRequestOfTheBackgroundRelease(int first, boolean succeeds) throws Exception {
        Grant grant = client.acquire(key, LONG);
        relay.refuse(key, Reply.LIMIT, 2);
        CompletableFuture<Boolean> second = CompletableFuture.supplyAsync(() -> grant.hold.releases.release(first * Time.SECOND)
                .exceptionallyCompose(refusal -> grant.hold.releases.release(300 * Time.SECOND)), // in one write with that request
                grant.hold.core.loop::execute).get();
        if (succeeds) {
            assertTrue(second.get());
        } else {
            assertFails(ReleaseFailedException.class, second);
        }
    }

    @Test
    void closeFreesTheKeyAfterAReleaseAfterThatDoesNotContinue() throws Exception {
        try (Grant grant = client.acquire(key, LONG)) {
            assertThrows(ServerException.class, () -> grant.releaseAfter(Duration.ofDays(2)));
        }
        assertTrue(isFree());
    }

    @ParameterizedTest
    @CsvSource({"400, 300", "700, 800", "60, 0"})
    void releaseSucceedsIfAnUnansweredExtensionCannotEndItsDelay(int extension, int delay) throws Exception {
        Grant grant = client.acquire(key, LONG);
        relay.drop(key, 1);
        grant.extend(ofSeconds(extension));
        grant.releaseAfter(ofSeconds(delay));
        assertEquals(delay == 0, isFree());
    }

    @Test
    void releaseAfterFailsIfItIsRepeatedWithoutTheShorterExtensionBeforeIt() throws Exception {
        Grant grant = client.acquire(key, LONG);
        relay.drop(key, 1);
        assertFails(ReleaseFailedException.class, CompletableFuture.supplyAsync(() -> {
            grant.extendAsync(ofSeconds(60));
            return grant.hold.releases.release(300 * Time.SECOND);
        }, grant.hold.core.loop::execute).get());
    }

    /** Unlike an unanswered release, an unanswered final extension cannot have freed the key. */
    @ParameterizedTest
    @CsvSource({"0, 0", "300, 0", "300, 1"})
    void lossThatAReleaseFindsIsNoReleaseFailure(int delay, int drops) throws Exception {
        Grant grant = client.acquire(key, LONG);
        new Release(other.acquire(key + "-other").hold.core, grant.hold.ticket, grant.token(), 0).run();
        relay.drop(key, drops);
        assertFalse(assertThrows(LockLostException.class, () -> grant.releaseAfter(ofSeconds(delay))).isReleaseFailure());
        assertDoesNotThrow(grant::close);
    }

    @Test
    void failedReleaseDoesNotHideTheErrorOfAsynchronousWork() {
        IOException error = assertFails(IOException.class, client.withLockAsync(key, grant -> {
            relay.refuse(key, Reply.LIMIT, 1);
            return CompletableFuture.failedFuture(new IOException());
        }));
        assertTrue(assertInstanceOf(ServerException.class, error.getSuppressed()[0]).isReleaseFailure());
        assertTrue(assertFails(ServerException.class, client.withLockAsync(key, grant -> {
            relay.refuse(key, Reply.LIMIT, 1);
            return CompletableFuture.completedFuture("done");
        })).isReleaseFailure());
    }

    /** Another process may be using the grant. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void grantOfAnOwnTicketIsNotReleasedInTheBackground(boolean declined) throws Exception {
        LockOptions options = LONG.ticket(("declined: " + declined + "......").substring(0, 16).getBytes(UTF_8));
        other.acquire(key, options);
        Grant same = client.acquire(key, declined ? options : options.autoExtend().maxHold(ofMillis(1)));
        if (declined) {
            same.hold.releases.decline();
        }
        await("its end", () -> client.status().held() == 0 && isIdle(same.hold.core));
        assertEquals(1, other.holders(key).total());
    }

    private static boolean isIdle(Core core) {
        return CompletableFuture.supplyAsync(() -> core.pool.connections.stream().noneMatch(Connection::isInUse), core.loop::execute).join();
    }

    private long remainingMillis() throws InterruptedException {
        return other.holders(key).list().get(0).remaining().toMillis();
    }
}
