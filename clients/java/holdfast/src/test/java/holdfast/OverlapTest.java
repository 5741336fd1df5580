package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.StringJoiner;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A dial that hangs does not use up the time of a release, and a slow one is not cut short. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class OverlapTest {
    private static final int CONNECTIONS = 2; // to a single address

    private ScriptedNode node;
    private Holdfast client;
    private Grant grant;

    /** Takes a lock, and then ends the connections. New ones get no welcome. */
    @BeforeEach
    void disconnect() throws Exception {
        node = new ScriptedNode("n1", "127.0.0.1", 0, "");
        client = Holdfast.builder().addresses("127.0.0.1:" + node.port()).reconnect(Duration.ofDays(1)).build();
        grant = client.acquire("key");
        await("both connections", () -> node.hellos.get() == CONNECTIONS);
        node.withholdsWelcomes = true;
        node.cut();
        await("their end", () -> node.ended.get() == CONNECTIONS && client.status().active().isEmpty());
        node.ended.set(0);
    }

    @AfterEach
    void close() throws Exception {
        client.close();
        node.close();
    }

    @Test
    void releaseOvertakesAHangingDial() {
        var unused = grant.releaseAsync();
        await("the dials", () -> node.withheld.size() >= CONNECTIONS);
        node.withholdsWelcomes = false;
        await("the release", () -> node.releases.get() > 0);
        await("the end of the overtaken dials", () -> node.ended.get() >= node.withheld.size() - 1);
        assertEquals(node.withheld.size() - 1, node.ended.get(), "only the second connection's dial is left");
    }

    @Test
    void extensionOvertakesAHangingDial() {
        var unused = grant.extendAsync(Duration.ofHours(1));
        await("a further dial", () -> node.withheld.size() > CONNECTIONS);
        assertEquals(0, node.ended.get(), "dials that ended before it");
        node.withholdsWelcomes = false;
        await("the extension", () -> node.extensionMillis > 0);
    }

    @Test
    void releaseConnectsOverASlowLink() throws Exception {
        var unused = grant.releaseAsync();
        await("three further dials", () -> node.withheld.size() >= CONNECTIONS + 3);
        assertEquals(0, node.ended.get(), "dials that were cut short");
        node.withheld.remove().call();
        await("the release", () -> node.releases.get() > 0);
        client.close();
        await("the end of all dials", node.sockets::isEmpty);
    }

    /** The client dials each reported node four times a second, and so reaches its limit of extra connections. */
    @Test
    void firstDialOfAReportedNodeIsNotEvicted() throws Exception {
        List<ScriptedNode> members = new ArrayList<>();
        try (ScriptedNode first = new ScriptedNode("m0", "127.0.0.1", 0, "ours");
                Holdfast reporting = Holdfast.builder().addresses("127.0.0.1:" + first.port()).build()) {
            StringJoiner list = new StringJoiner(" ");
            for (int i = 1; i <= 6; i++) {
                ScriptedNode member = new ScriptedNode("m" + i, "127.0.0.1", 0, "ours");
                member.withholdsWelcomes = true;
                members.add(member);
                list.add(member.name + "=127.0.0.1:" + member.port() + "#" + member.name);
            }
            Grant held = reporting.acquire("key");
            first.report(list.toString());
            first.redirect = "";
            var unused = held.releaseAsync();
            ScriptedNode slow = members.get(0);
            await("an eviction", () -> slow.ended.get() > 0);
            slow.withheld.remove().call();
            await("the release", () -> slow.releases.get() > 0);
        } finally {
            for (ScriptedNode member : members) {
                member.close();
            }
        }
    }

    @Test
    void dialsDoNotOverlapWithoutAnUrgentCall() {
        assertThrows(NoActiveException.class, () -> client.awaitReady(Duration.ofMillis(1300)));
        await("the dials", () -> node.withheld.size() >= CONNECTIONS);
        assertEquals(CONNECTIONS, node.withheld.size());
    }
}
