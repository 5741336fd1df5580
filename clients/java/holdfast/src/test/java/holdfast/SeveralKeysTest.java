package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** acquireAll needs few round trips, and still keeps the order of the keys. */
class SeveralKeysTest extends ServerTestBase {
    private List<String> keys(int count) {
        return IntStream.range(100, 100 + count).mapToObj(i -> key + "/" + i).toList();
    }

    private List<String> heldAmong(List<String> keys) {
        return keys.stream().filter(each -> count(server, each, "holders_total") > 0).toList();
    }

    /** Returns a node that grants nothing until the test tells it to. */
    private ScriptedNode connectToScriptedNode() throws Exception {
        ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, "");
        node.withholds = true;
        client.close();
        client = Holdfast.builder().addresses("127.0.0.1:" + node.port()).build();
        return node;
    }

    /** One round trip: it responds only once the client has sent that many acquires. */
    private static void grantTogether(ScriptedNode node, int count) throws Exception {
        await(count + " acquires", () -> node.withheld.size() >= count);
        assertEquals(count, node.withheld.size());
        for (int i = 0; i < count; i++) {
            node.token++;
            node.withheld.remove().call();
        }
    }

    @Test
    void freeKeysTakeTwoRoundTrips() throws Exception {
        try (ScriptedNode node = connectToScriptedNode()) {
            Future<Grants> all = inThread(() -> client.acquireAll(keys(64)));
            grantTogether(node, 1);
            grantTogether(node, 63);
            assertTrue(all.get().isHeld());
        }
    }

    @Test
    void callThatCannotWaitStopsAtTheFirstTakenKey() throws Exception {
        List<String> keys = keys(8);
        other.acquire(keys.get(1));
        assertThrows(NotAcquiredException.class, () -> client.acquireAll(keys, DEFAULTS.maxWait(Duration.ZERO)));
        assertEquals(List.of(keys.get(1)), heldAmong(keys));
        assertTrue(server.get("/v1/history?key=" + keys.get(0)).contains("client"));
        assertEquals(-1, server.get("/v1/history?key=" + keys.get(2)).indexOf("client"));
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 1, 4, 7})
    void onlyEarlierKeysAreHeldDuringAWait(int taken) throws Exception {
        List<String> keys = keys(8);
        Grant blocker = other.acquire(keys.get(taken));
        Future<Grants> all = inThread(() -> client.acquireAll(keys));
        await("the waiter", () -> count(server, blocker.key(), "waiters_total") == 1);
        assertEquals(keys.subList(0, taken + 1), heldAmong(keys));
        blocker.close();
        try (Grants grants = all.get()) {
            assertTrue(keys.stream().allMatch(each -> grants.get(each).isHeld()));
        }
        assertEquals(List.of(), heldAmong(keys));
    }

    @Test
    void refusedKeyFailsTheCall() throws Exception {
        List<String> keys = keys(8);
        other.acquire(keys.get(3), DEFAULTS.slots(2));
        assertThrows(MismatchException.class, () -> client.acquireAll(keys));
        assertEquals(List.of(keys.get(3)), heldAmong(keys));
    }

    @Test
    void interruptReleasesGrantsThatArriveLater() throws Exception {
        try (ScriptedNode node = connectToScriptedNode()) {
            FutureTask<Grants> all = new FutureTask<>(() -> client.acquireAll(keys(8)));
            Thread caller = start(all);
            grantTogether(node, 1);
            await("the tries", () -> node.withheld.size() == 7);
            caller.interrupt();
            assertFails(InterruptedException.class, all);
            grantTogether(node, 7);
            await("the releases", () -> node.releases.get() == 8);
        }
    }

    @Test
    void waitEndsWhileLaterKeysAreUnanswered() throws Exception {
        try (ScriptedNode node = connectToScriptedNode()) {
            Future<Grants> all = inThread(() -> client.acquireAll(keys(8), DEFAULTS.maxWait(Duration.ofSeconds(2))));
            grantTogether(node, 1);
            assertInstanceOf(NoActiveException.class, assertFails(NotAcquiredException.class, all).getCause());
            assertEquals(1, node.releases.get());
        }
    }
}
