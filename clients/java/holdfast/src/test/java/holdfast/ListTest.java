package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Relay;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A client with several addresses uses a node without peers only if all of them lead to it, and never two clusters. */
class ListTest extends ServerTestBase {
    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void nodeWithoutPeersIsRefused(boolean otherIsDown) throws Exception {
        try (ScriptedNode n1 = node("n1", ""); Relay n0 = new Relay(server)) {
            if (otherIsDown) {
                n0.down();
            }
            try (Holdfast listed = Holdfast.builder().addresses("127.0.0.1:" + n1.port(), n0.address()).build()) {
                String message = assertThrows(NoActiveException.class, () -> listed.acquire(key)).getMessage();
                assertTrue(message.contains("node n1 has no peers, and the listed address " + n0.address()
                        + " is not known to lead to it: set HOLDFAST_PEERS on the nodes, or list only one address"), message);
            }
        }
    }

    @Test
    void clusterIsUsedBesideANodeWithoutPeers() throws Exception {
        try (ScriptedNode alone = node("n1", ""); ScriptedNode member = node("n2", "ours")) {
            member.token = alone.token + 1;
            member.withholdsWelcomes = true;
            try (Holdfast listed = clientOf(alone, member)) {
                Future<Grant> grant = listed.acquireAsync(key, EXTENDED);
                await("the first welcome", () -> alone.hellos.get() > 0);
                member.withheld.take().call();
                assertEquals(member.token, grant.get().token());
            }
        }
    }

    @Test
    void secondClusterStopsAcquiresAndIsNamed() throws Exception {
        try (Logs logs = new Logs(); ScriptedNode n1 = node("n1", "x"); ScriptedNode n2 = node("n2", "y")) {
            n2.withholdsWelcomes = true;
            try (Holdfast listed = builderOf(n1, n2).reconnect(Duration.ofMillis(100)).build()) {
                listed.acquire("first");
                n2.withholdsWelcomes = false;
                n2.cut();
                await("the refusal", () -> listed.status().active().isEmpty());
                String reason = "127.0.0.1:" + n2.port() + ": node \"n2\" there and node \"n1\" at 127.0.0.1:" + n1.port()
                        + " belong to two clusters (IDs \"y\" and \"x\"): list the addresses of one cluster only";
                String message = assertThrows(NoActiveException.class, () -> listed.acquire("key")).getMessage();
                assertEquals("acquire \"key\": no active node (" + reason + ")", message);

                Future<Boolean> locked = inThread(() -> {
                    listed.lock("patient").lock();
                    return true;
                });
                await("the warning", () -> logs.text().contains(reason + "); still waiting"));
                n2.cluster = "x";
                assertTrue(locked.get());
            }
        }
    }

    @Test
    void secondClusterThatStatesItsIdLateIsRefused() throws Exception {
        try (ScriptedNode n1 = node("n1", "x"); ScriptedNode n2 = node("n2", "")) {
            n2.redirect = "";
            try (Holdfast listed = builderOf(n1, n2).reconnect(Duration.ofMillis(100)).build()) {
                listed.acquire("first");
                await("the standby", () -> listed.status().connections().getLast().state() == ConnectionStatus.State.STANDBY);
                n2.cluster = "y";
                n2.report("");
                await("the refusal", () -> listed.status().active().isEmpty());
                String message = assertThrows(NoActiveException.class, () -> listed.acquire("key")).getMessage();
                assertTrue(message.contains("belong to two clusters"), message);
            }
        }
    }

    /** A failover ends all connections that standbys forward. */
    @Test
    void secondClusterStaysRefusedUntilADialOfTheFirstHasFailed() throws Exception {
        try (Logs _ = new Logs(); ScriptedNode n1 = node("n1", "x"); ScriptedNode n2 = node("n2", "y")) {
            n2.token = n1.token + 1;
            n2.withholdsWelcomes = true;
            try (Holdfast listed = builderOf(n1, n2).reconnect(Duration.ofMillis(100)).build()) {
                listed.acquire("first");
                n2.withholdsWelcomes = false;
                n2.cut();
                await("the refusal", () -> listed.status().active().isEmpty());
                Future<Long> waiter = inThread(() -> {
                    FencedLock lock = listed.lock(key);
                    lock.lock();
                    return lock.token();
                });
                n1.withholdsWelcomes = true;
                n1.cut();
                n1.withheld.take();
                int ended = n2.ended.get();
                await("further refusals", () -> waiter.isDone() || n2.ended.get() >= ended + 2);
                assertFalse(waiter.isDone());
                n1.cut();
                assertEquals(n2.token, waiter.get());
            }
        }
    }

    /** Scripted nodes of one name have one instance ID. */
    @Test
    void addressesOfOneNodeNeitherFailNorLogWhileOneIsSlow() throws Exception {
        try (Logs logs = new Logs(); ScriptedNode fast = node("n1", ""); ScriptedNode slow = node("n1", "")) {
            slow.withholdsWelcomes = true;
            try (Holdfast listed = clientOf(fast, slow)) {
                Future<Boolean> acquired = inThread(() -> listed.tryAcquire(key).isPresent());
                await("repeated refusals", () -> fast.ended.get() >= 2);
                slow.withheld.take().call();
                assertTrue(acquired.get());
            }
            assertFalse(logs.text().contains("no peers"), logs.text());
        }
    }

    /** The client is idle, and its reconnect interval is a day, so only the check itself can dial. */
    @Test
    void newInstanceHasTheOtherAddressesDialledOnce() throws Exception {
        try (ScriptedNode n1 = node("n1", ""); ScriptedNode n2 = node("n2", "")) {
            n2.withholdsWelcomes = true;
            try (Logs logs = new Logs(); Holdfast _ = clientOf(n1, n2)) {
                await("the first refusal", () -> n1.ended.get() == 1);
                n2.withheld.take().call();
                await("the final refusal", () -> logs.text().contains("node n1 has no peers"));
            }
            assertEquals(2, n1.accepted.get());
            assertEquals(1, n2.accepted.get());
        }
    }

    /** As above, only the check itself can dial the first address. */
    @Test
    void eachNewInstanceHasTheOtherAddressesDialled() throws Exception {
        try (ScriptedNode n1 = node("n1", ""); ScriptedNode n2 = node("n2", ""); ScriptedNode restarted = node("n3", "")) {
            n2.withholdsWelcomes = true;
            try (Holdfast listed = clientOf(n1, n2)) {
                Core core = coreOf(listed);
                await("the first refusal", () -> n1.ended.get() == 1);
                n2.withheld.take().call();
                await("the other refusals", () -> n1.ended.get() == 2 && n2.ended.get() == 1);
                n1.forwardsTo = restarted;
                n2.forwardsTo = restarted;
                core.loop.execute(() -> {
                    core.loop.paused -= Pool.REDIAL;
                    core.pool.endpoints.getLast().hurry();
                });
                await("the dial of the first address", () -> n1.accepted.get() == 3);
            }
        }
    }

    @Test
    void addressesOfOneNodeOutlastItsRestart() throws Exception {
        try (Relay relay = new Relay(server); Holdfast listed = Holdfast.builder().addresses(server.address(0), relay.address()).build()) {
            listed.tryAcquire(key).orElseThrow().close();
            relay.down(); // it stops for good if it cannot connect to the node
            server.killAll();
            server.restartAll();
            relay.up();
            assertTrue(listed.tryAcquire(key, DEFAULTS.maxWait(Duration.ofSeconds(30))).isPresent());
        }
    }

    /** Other tests reach it through a grant, which a refused client cannot get. */
    private static Core coreOf(Holdfast client) throws ReflectiveOperationException {
        var field = Holdfast.class.getDeclaredField("core");
        field.setAccessible(true);
        return (Core) field.get(client);
    }

    private static ScriptedNode node(String name, String cluster) throws IOException {
        return new ScriptedNode(name, "127.0.0.1", 0, cluster);
    }

    private static Holdfast clientOf(ScriptedNode... nodes) {
        return builderOf(nodes).reconnect(Duration.ofDays(1)).build();
    }

    private static HoldfastBuilder builderOf(ScriptedNode... nodes) {
        return Holdfast.builder().addresses(Arrays.stream(nodes).map(node -> "127.0.0.1:" + node.port()).toList());
    }
}
