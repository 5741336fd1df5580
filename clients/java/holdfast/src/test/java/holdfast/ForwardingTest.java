package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.ConnectionStatus.State;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** A forwarding standby passes on the active node's welcome, so a second scripted node of the same name stands for it. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ForwardingTest {
    /** The node becomes active after its own welcome, so only the relay's welcome shows that. */
    @Test
    void directConnectionIsUsedAfterARelaysWelcome() throws Exception {
        Semaphore welcomes = new Semaphore(0);
        try (ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, "ours");
                ScriptedNode relay = new ScriptedNode("n1", "127.0.0.1", 0, "ours")) {
            node.redirect = "";
            relay.redirect = "";
            String direct = "127.0.0.1:" + node.port();
            try (Holdfast client = Holdfast.builder().addresses(direct, "127.0.0.1:" + relay.port())
                    .observer(event -> welcomes.release(event.kind() == Event.Kind.CONNECTED ? 1 : 0)).build()) {
                welcomes.acquire(2);
                node.report("n1=" + direct + "#n1");
                node.redirect = null;
                relay.redirect = null;
                relay.cut();
                welcomes.acquire(); // any earlier, a call or status() would start a search, which probes every connection
                await("the direct connection", () -> client.status().connections().get(0).state() == State.CONNECTED);
                relay.token = node.token + 1;
                assertEquals(node.token, client.acquire("a").token());
                assertEquals(node.token, client.acquire("b").token()); // the relay does not get a turn
            }
        }
    }

    /** The reconnect interval does not delay it, also after the loss of the forwarded connection. */
    @Test
    void standbyIsRedialledSoonAfterItNamesANodeOutOfReach() throws Exception {
        try (ScriptedNode standby = standby(); ScriptedNode active = new ScriptedNode("n2", "127.0.0.1", 0, "ours");
                Holdfast client = connect(standby, Duration.ofHours(1))) {
            standby.forwardsTo = active;
            assertEquals(active.token, client.acquire("a").token());
            active.cut();
            assertEquals(active.token, client.acquire("b").token());
        }
    }

    @Test
    void standbyThatForwardsLateIsRedialledAgain() throws Exception {
        try (ScriptedNode standby = standby(); ScriptedNode active = new ScriptedNode("n2", "127.0.0.1", 0, "ours");
                Holdfast client = connect(standby, Duration.ofMillis(500))) {
            client.status(); // starts the search for the active node
            await("a redial in vain", () -> standby.ended.get() > 0);
            standby.forwardsTo = active;
            assertEquals(active.token, client.acquire("a").token());
        }
    }

    @ParameterizedTest
    @CsvSource({"127.0.0.1:1, 1", "'', 0"})
    void standbyThatOnlyRedirectsIsNotRedialledOften(String redirect, int redials) throws Exception {
        try (ScriptedNode standby = standby(); Holdfast client = connect(standby, Duration.ofHours(1))) {
            standby.redirect = redirect;
            client.status(); // starts the search for the active node
            await("many probes", () -> standby.redirects.get() >= 30);
            assertEquals(2 + redials, standby.accepted.get());
        }
    }

    @Test
    void standbyIsSparedWhileItNamesAConfiguredNodeThatIsDown() throws Exception {
        try (ScriptedNode standby = standby(); ScriptedNode active = new ScriptedNode("n2", "127.0.0.1", 0, "ours")) {
            String first = "127.0.0.1:" + standby.port();
            standby.redirect = "127.0.0.1:" + active.port();
            Semaphore welcomes = new Semaphore(0);
            try (Holdfast client = Holdfast.builder().addresses(first, standby.redirect).reconnect(Duration.ofHours(1))
                    .observer(event -> welcomes.release(event.kind() == Event.Kind.CONNECTED ? 1 : 0)).build()) {
                welcomes.acquire(2);
                standby.report("n1=" + first + "#n1 n2=" + standby.redirect + "#n2");
                active.close();
                client.status(); // starts the search for the active node
                await("many probes", () -> standby.redirects.get() >= 10);
                assertEquals(1, standby.accepted.get());
            }
        }
    }

    private static ScriptedNode standby() throws IOException {
        ScriptedNode standby = new ScriptedNode("n1", "127.0.0.1", 0, "ours");
        standby.redirect = "127.0.0.1:1";
        return standby;
    }

    /** Returns a client that may use only the standby's advertised address, and has connected before the standby forwards. */
    private static Holdfast connect(ScriptedNode standby, Duration reconnect) throws Exception {
        Semaphore welcomes = new Semaphore(0);
        String address = "127.0.0.1:" + standby.port();
        Holdfast client = Holdfast.builder().addresses(address).configuredAddressesOnly(true).reconnect(reconnect)
                .observer(event -> welcomes.release(event.kind() == Event.Kind.CONNECTED ? 1 : 0)).build();
        welcomes.acquire(2);
        standby.report("n1=" + address + "#n1 n2=127.0.0.1:1#n2");
        return client;
    }
}
