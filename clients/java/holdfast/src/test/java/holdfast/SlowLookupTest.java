package holdfast;

import static holdfast.ServerTestBase.assertFails;
import static holdfast.ServerTestBase.skipTime;
import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;
import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A slow lookup delays a connection, and never prevents it. Each lookup waits for a permit, and then leads to the node. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SlowLookupTest {
    private final Semaphore answers = new Semaphore(0);
    private ScriptedNode node;
    private Core core;

    @BeforeEach
    void startNode() throws IOException {
        node = TryTestBase.forgetfulNode();
    }

    @AfterEach
    void stop() throws IOException {
        core.close(0);
        answers.release(1000);
        node.close();
    }

    @ParameterizedTest
    @ValueSource(longs = {0, 2 * SECOND, Spec.UNSET})
    void firstAcquireOutlastsTheLookup(long maxWait) throws Exception {
        startClient();
        Future<Grant> grant = acquire(maxWait);
        skipTime(core, 25 * SECOND);
        answers.release();
        assertEquals(node.token, grant.get().token());
    }

    @Test
    void timeToConnectStartsAfterTheLookup() throws Exception {
        node.withholdsWelcomes = true;
        startClient();
        Future<Grant> grant = acquire(0);
        skipTime(core, 10 * SECOND);
        answers.release();
        await("the hello", () -> !node.withheld.isEmpty());
        skipTime(core, SECOND);
        node.withheld.take().call();
        assertEquals(node.token, grant.get().token());
    }

    @Test
    void lookupHasALimitOfItsOwn() throws Exception {
        startClient();
        Future<Query.State> holders = new Query(core, "key", false, 0).submit().result;
        skipTime(core, 20 * SECOND);
        assertFalse(holders.isDone());
        skipTime(core, 10 * SECOND);
        String message = assertFails(NoActiveException.class, holders).getMessage();
        assertTrue(message.contains("timeout in the name lookup"), message);
        assertEquals(1, answers.getQueueLength(), "lookups");
    }

    @Test
    void callersTimeoutAndCloseDoNotWaitForTheLookup() throws Exception {
        startClient();
        Future<Grant> grant = acquire(0);
        assertFails(NoActiveException.class, new Ready(core, 50 * MILLI).submit().result);
        assertEquals("", core.pool.status.read(0).connections().getFirst().error(), "the end of the first dial");
        core.close(0);
        assertFails(ClosedException.class, grant);
    }

    @Test
    void holderReconnectsAfterASlowLookup() throws Exception {
        startClient();
        answers.release();
        Grant grant = acquire(0).get();
        await("both connections", () -> node.hellos.get() == 2);
        node.cut();
        await("the next lookup", answers::hasQueuedThreads);
        Connection dial = awaitDial();
        skipTime(core, 6 * SECOND);
        answers.release();
        await("the end of that dial", () -> dial.isOpen() || dial.isClosed());
        assertTrue(dial.isOpen());
        assertTrue(grant.isHeld());
    }

    private Connection awaitDial() {
        await("the end of both connections", () -> core.pool.connections.stream().noneMatch(Connection::isOpen));
        return core.pool.connections.getFirst();
    }

    /** Starts a client whose resolver is replaced before its first dial, and waits for the lookup. */
    private void startClient() {
        List<Address> addresses = List.of(new Address("locks.test", node.port()));
        core = new Core(new Config(addresses, true, () -> "owner", () -> "", null, null, null,
                50 * MILLI, SECOND, FOREVER, 5 * SECOND, false, null));
        core.pool.dialer.resolver = host -> {
            answers.acquire();
            return InetAddress.getAllByName("127.0.0.1");
        };
        core.start();
        await("the lookup", answers::hasQueuedThreads);
        skipTime(core, 0); // both dials of the address share that lookup
    }

    private Future<Grant> acquire(long maxWait) {
        Spec spec = LockOptions.specOf(LockOptions.defaults()).forAcquire();
        spec.maxWait = maxWait;
        return new Acquire(core, "key", spec).submit().result;
    }
}
