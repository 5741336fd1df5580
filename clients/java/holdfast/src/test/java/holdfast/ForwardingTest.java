package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.ConnectionStatus.State;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A forwarding standby passes on the active node's welcome, so a second scripted node of the same name stands for it. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ForwardingTest {
    /** The node becomes active after its own welcome, so only the relay's welcome shows that. */
    @Test
    void directConnectionIsUsedAfterARelaysWelcome() throws Exception {
        Semaphore welcomes = new Semaphore(0);
        try (ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, ""); ScriptedNode relay = new ScriptedNode("n1", "127.0.0.1", 0, "")) {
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
}
