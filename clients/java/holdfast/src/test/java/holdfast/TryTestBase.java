package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofMillis;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.Holdfast.Result;
import holdfast.testing.Relay;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;

/** Adds a client whose connection can fail, and the log, for the tests of tryWithLock. */
abstract class TryTestBase extends ServerTestBase {
    static final Holdfast.Task<RuntimeException> MUST_NOT_RUN = grant -> fail("the work has run");

    Logs logs;
    Relay relay;
    Holdfast relayed;

    @BeforeEach
    void startRelay() throws IOException {
        logs = new Logs();
        relay = new Relay(server);
        relayed = server.builder().addresses(relay.address()).configuredAddressesOnly(true).releaseRetry(ofMillis(100)).build();
    }

    @AfterEach
    void stopRelay() throws IOException {
        relayed.close();
        relay.close();
        logs.close();
    }

    void awaitWarning(String text) {
        await("the warning " + text, () -> logs.text().contains(text));
    }

    Holder holder() throws InterruptedException {
        List<Holder> holders = other.holders(key).list();
        assertEquals(1, holders.size(), "holders");
        return holders.get(0);
    }

    static void assertOutcome(String expected, Result<?> result) {
        Map<String, Boolean> predicates =
                Map.of("done", result.isDone(), "busy", result.isBusy(), "unavailable", result.isUnavailable(), "lost", result.isLost());
        predicates.forEach((name, value) -> assertEquals(name.equals(expected), value, result.toString()));
        assertEquals(result.isDone(), result.error().isEmpty());
    }

    static <E extends HoldfastException> E assertOutcome(String expected, Class<E> type, Result<?> result) {
        assertOutcome(expected, result);
        E error = assertThrows(type, result::get);
        assertSame(error, result.error().orElseThrow());
        return error;
    }

    /** Returns a node that grants each acquire, and responds "not held" to the rest. */
    static ScriptedNode forgetfulNode() throws IOException {
        return new ScriptedNode("n1", "127.0.0.1", 0, "cluster");
    }

    static Holdfast clientOf(ScriptedNode node) {
        return Holdfast.builder().addresses("127.0.0.1:" + node.port()).build();
    }
}
