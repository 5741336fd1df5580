package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Relay;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Releases that meet an outage. */
class ReleaseTest extends ServerTestBase {
    private static final LockOptions LONG = DEFAULTS.lease(ofSeconds(600));

    private Relay relay;

    @BeforeEach
    void connectThroughRelay() throws IOException {
        relay = new Relay(server);
        client.close();
        client = server.builder().addresses(relay.address()).releaseRetry(ofMillis(500)).build();
    }

    @AfterEach
    void closeRelay() throws IOException {
        relay.close();
    }

    @Test
    void failedReleaseIsReportedAsSuchAndContinues() {
        NoActiveException error = assertThrows(NoActiveException.class, () -> client.withLock(key, LONG, grant -> relay.down()));
        relay.up();
        await("the release", this::isFree);
        assertEquals(ReleaseFailedException.class, error.getClass());
        assertTrue(error.isReleaseFailure());
    }

    @Test
    void interruptedAcquireAllReleasesItsKeysAfterAnOutage() throws Exception {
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
        Grant grant = client.acquire(key, LONG);
        relay.down();
        assertThrows(NoActiveException.class, grant::close);
        client.close();
        assertTrue(assertThrows(ClosedException.class, grant::close).isReleaseFailure());
        assertFalse(assertThrows(ClosedException.class, () -> client.acquire(key)).isReleaseFailure());
    }

    @Test
    void failedReleaseAfterKeepsItsDeadlineThroughClose() throws Exception {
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
        Grant grant = client.acquire(key, LONG.ticket("fedcba9876543210".getBytes(UTF_8)));
        relay.drop(key, Integer.MAX_VALUE);
        assertThrows(ReleaseFailedException.class, grant::close);
        relay.drop(key, 0);
        client.awaitReady(ofSeconds(30));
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

    private long remainingMillis() throws InterruptedException {
        return other.holders(key).list().get(0).remaining().toMillis();
    }
}
