package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import holdfast.ConnectionStatus.State;
import holdfast.testing.Cluster;
import holdfast.testing.Relay;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What a health check and metrics can learn from the client. */
class StatusTest extends ServerTestBase {
    @Test
    void showsTheActiveNodeAndCountsGrants() throws Exception {
        Grant grant = client.acquire(key);
        client.acquire(key + "/second");
        assertEquals("n0", client.status().active());
        assertEquals(2, client.status().held());
        assertEquals(server.address(0), client.status().connections().get(0).address());
        grant.close();
        assertEquals(1, client.status().held());
        client.close();
        assertEquals("", client.status().active());
        assertEquals(0, client.status().held());
    }

    @Test
    void idleClientNoticesAFrozenNode() throws Exception {
        try (Cluster node = Cluster.single(); Holdfast idle = node.builder().ping(ofMillis(100), ofMillis(500)).build()) {
            idle.awaitReady(ofSeconds(30));
            node.freeze(0);
            await("no active node", () -> idle.status().active().isEmpty());
            await("the reason", () -> idle.status().connections().stream().anyMatch(c -> c.error().contains("ping")));
            assertEquals(State.DISCONNECTED, idle.status().connections().get(0).state());
            node.thaw(0);
            await("the node", () -> idle.status().active().equals("n0"));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"forward", "redirect"})
    void idleClientNoticesALostQuorumAndItsReturn(String standby) throws Exception {
        try (Cluster cluster = Cluster.raft("HOLDFAST_NATIVE_STANDBY=" + standby, Cluster.NOTICES_SILENCE);
                Holdfast idle = cluster.builder().build()) {
            idle.awaitReady(ofSeconds(30));
            int leader = cluster.active();
            cluster.freeze((leader + 1) % 3);
            cluster.freeze((leader + 2) % 3);
            await("no active node", () -> idle.status().active().isEmpty());
            cluster.thaw((leader + 1) % 3);
            await("the new leader", () -> idle.status().active().equals("n" + cluster.active()));
        }
    }

    @Test
    void observerLearnsOfAFailedRelease() throws Exception {
        Queue<Event> events = new ConcurrentLinkedQueue<>();
        try (Cluster node = Cluster.single(); Holdfast observed = node.builder().releaseRetry(ofMillis(50)).observer(events::add).build()) {
            Grant grant = observed.acquire(key);
            node.killAll();
            assertThrows(NoActiveException.class, grant::close);
            await("the event", () -> events.stream().anyMatch(event -> event.kind() == Event.Kind.RELEASE_FAILED));
        }
    }

    @Test
    void repeatedReleaseEndsOneHold() throws Exception {
        Queue<Event> events = new ConcurrentLinkedQueue<>();
        try (Relay relay = new Relay(server); Holdfast observed = server.builder().addresses(relay.address()).observer(events::add).build()) {
            Grant grant = observed.acquire(key);
            relay.refuse(key, Reply.LIMIT, 1);
            assertThrows(ServerException.class, grant::close);
            grant.close();
            CompletableFuture.runAsync(() -> { }, grant.hold.core.workers.events).get();
        }
        assertEquals("[ACQUIRED, RELEASED, RELEASE_FAILED]",
                events.stream().filter(event -> event.subject().equals(key)).map(Event::kind).toList().toString());
    }

    @Test
    void tracksGrantsThatEndInAnyOrder() throws Exception {
        List<Grant> grants = new ArrayList<>();
        client.acquireAll(List.of(key + "a", key + "b", key + "c", key + "d")).forEach(grants::add);
        Holds holds = grants.get(0).hold.core.holds;
        for (int next : List.of(0, 2, 1, 0)) {
            grants.remove(next).close();
            assertEquals(Set.copyOf(grants), Set.copyOf(holds.list().stream().map(hold -> hold.grant).toList()));
        }
    }

    @Test
    void unavailableNodeIsAnOutage() throws Exception {
        try (Relay relay = new Relay(server); Holdfast refused = server.builder().addresses(relay.address()).build()) {
            relay.refuse(key, Reply.UNAVAILABLE, 1);
            refused.acquire(key);
            assertEquals("", refused.status().active());
        }
    }

    @Test
    void describesEachConnection() throws Exception {
        try (Cluster cluster = Cluster.priority("HOLDFAST_NATIVE_STANDBY=redirect")) {
            int active = cluster.active();
            int standby = (active + 1) % 3;
            try (Holdfast redirected = cluster.builder().addresses(cluster.address(standby)).build()) {
                redirected.acquire(key);
                redirected.acquireAsync(key, EXTENDED);
                ConnectionStatus configured = new ConnectionStatus(cluster.address(standby), "n" + standby, State.STANDBY, 0, "");
                ConnectionStatus extra = new ConnectionStatus(cluster.address(active), "n" + active, State.CONNECTED, 1, "");
                await("the list", () -> redirected.status().connections().stream().limit(2).allMatch(configured::equals)
                        && redirected.status().connections().contains(extra));
                cluster.kill(standby);
                await("the disconnection", () -> redirected.status().connections().get(0).state() == State.DISCONNECTED);
                assertEquals("n" + standby, redirected.status().connections().get(0).node());
            }
        }
    }
}
