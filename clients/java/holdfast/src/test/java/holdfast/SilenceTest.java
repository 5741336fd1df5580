package holdfast;

import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;
import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What a client does while the active node does not respond. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SilenceTest {
    private static final Duration LONG = Duration.ofMinutes(1);

    private ScriptedNode active;
    private ScriptedNode standby;
    private Holdfast client;
    private Core core;

    @BeforeEach
    void connect() throws Exception {
        active = new ScriptedNode("n1", "127.0.0.1", 0, "ours");
        standby = new ScriptedNode("n2", "127.0.0.1", 0, "ours");
        standby.redirect = "";
        client = Holdfast.builder().addresses("127.0.0.1:" + active.port(), "127.0.0.1:" + standby.port()).ping(LONG, LONG).build();
        core = client.acquire("first").hold.core;
        active.withholds = true;
    }

    @AfterEach
    void disconnect() throws Exception {
        client.close();
        active.close();
        standby.close();
    }

    private <T> T onLoop(Supplier<T> task) {
        return CompletableFuture.supplyAsync(task, core.loop::execute).join();
    }

    @Test
    void onlyTheFirstPingOfAWaitIsEarly() {
        Connection connection = onLoop(core.pool::pick);
        long first = onLoop(() -> {
            new Acquire(core, "jobs", new Spec().forAcquire()).start();
            return connection.pingInterval();
        });
        assertEquals(800 * MILLI, first);
        await("the usual interval", () -> onLoop(connection::pingInterval) == SECOND);
    }

    @Test
    void probesDoNotBackOffWhileTheActiveNodeIsSilent() {
        active.pongs = false;
        new Acquire(core, "jobs", new Spec().forAcquire()).submit();
        await("the silence", () -> !onLoop(core.pool::isHealthy));
        for (int i = 0; i < 10; i++) {
            int probes = standby.redirects.get();
            await("a probe", () -> standby.redirects.get() > probes);
            long untilNext = onLoop(() -> core.pool.discovery.poll(true));
            assertTrue(untilNext <= 60 * MILLI, untilNext + " ns");
        }
    }

    /** The repeats of thousands would lengthen a backlog until the locks are lost. */
    @Test
    void unansweredAutomaticExtensionsAreRepeatedOnlyAfterADrop() throws Exception {
        int locks = 3;
        active.withholds = false;
        active.ignoresExtensions = true;
        for (int i = 0; i < locks; i++) {
            var unused = client.acquire("held/" + i).hold.extend(600 * SECOND, Extension.Kind.AUTOMATIC);
        }
        for (int i = 0; i < 5; i++) {
            await("a moment without a ping", () -> onLoop(() -> skipSecondIfPending(locks)));
            client.acquire("later/" + i); // the node has then read all that was sent before
            assertEquals(locks, active.ignored.get());
        }
        active.cut();
        await("the repeats", () -> active.ignored.get() >= 2 * locks);
        client.acquire("last");
        assertEquals(2 * locks, active.ignored.get());
    }

    private boolean skipSecondIfPending(int requests) {
        boolean matches = core.pool.pick().pendingCount() == requests;
        if (matches) {
            core.loop.paused -= SECOND;
        }
        return matches;
    }

    /** The scripted node withholds its response to an acquire, and so to a lookup. */
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void withdrawalIsRepeatedOnlyAfterADrop(boolean dropped) throws Exception {
        active.pongs = false;
        CompletableFuture<Grant> acquire = client.acquireAsync("jobs", LockOptions.defaults().autoExtend());
        await("the acquire", () -> active.withheld.size() == 1);
        acquire.cancel(true);
        await("the silence", () -> !onLoop(core.pool::isHealthy));
        int probes = standby.redirects.get();
        await("well over a second of probes", () -> standby.redirects.get() >= probes + 40);
        assertEquals(1, active.withheld.size());
        if (dropped) {
            active.cut();
            await("the lookup", () -> active.withheld.size() == 2);
            active.withheld.remove();
        }
        active.withheld.remove().call();
        await("the release of the grant", () -> active.releases.get() == 1);
    }
}
