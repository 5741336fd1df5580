package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofMillis;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Relay;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** When dropped connections make an acquire give up. */
class DropTest extends ServerTestBase {
    private static final LockOptions LIMITED = DEFAULTS.maxWait(ofMillis(600_000));
    private static final LockOptions TRY = DEFAULTS.maxWait(ofMillis(0)); // no drops end a wait

    private final AtomicInteger connects = new AtomicInteger();

    private Holdfast connect(Relay relay) {
        return server.builder().addresses(relay.address()).reconnect(ofMillis(100)).observer(event -> {
            if (event.kind() == Event.Kind.CONNECTED) {
                connects.incrementAndGet();
            }
        }).build();
    }

    @Test
    void firstAcquireOfAClientSurvivesTheEndOfBothConnections() throws Exception {
        try (Relay relay = new Relay(server)) {
            relay.drop(key, 2);
            try (Holdfast relayed = connect(relay); Grant grant = relayed.acquire(key, TRY)) {
                assertTrue(grant.isHeld());
            }
        }
    }

    @Test
    void connectionsThatWereOpenTogetherCountAsOneDrop() throws Exception {
        try (Relay relay = new Relay(server); Holdfast relayed = connect(relay)) {
            await("both connections", () -> connects.get() == 2);
            relay.drop(key, 3);
            try (Grant grant = relayed.acquire(key, TRY)) {
                assertTrue(grant.isHeld());
            }
        }
    }

    @Test
    void waiterSurvivesAnyNumberOfDropsThatAreApart() throws Exception {
        try (Relay relay = new Relay(server); Holdfast relayed = connect(relay)) {
            Grant held = other.acquire(key, DEFAULTS);
            Future<Grant> waiter = relayed.acquireAsync(key, LIMITED.autoExtend());
            for (int round = 1; round <= 3; round++) {
                int wanted = 2 * round;
                await("both connections", () -> connects.get() >= wanted);
                Thread.sleep(1100); // the request is then pending for far more than 250 ms
                synchronized (relay) { // so that no new connection is refused
                    relay.down();
                    relay.up();
                }
            }
            held.close();
            try (Grant grant = waiter.get()) {
                assertTrue(grant.token() > held.token());
            }
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void waitOutlastsACrashLoop(boolean limited) throws Exception {
        try (Relay relay = new Relay(server); Holdfast relayed = connect(relay)) {
            relay.drop(key, 10);
            try (Grant grant = relayed.acquire(key, limited ? LIMITED : DEFAULTS)) {
                assertTrue(grant.isHeld());
            }
        }
    }

    @Test
    void tryGivesUpInACrashLoop() throws Exception {
        try (Relay relay = new Relay(server); Holdfast relayed = connect(relay)) {
            relay.drop(key, 20); // it must give up long before these are used up
            assertThrows(NoActiveException.class, () -> relayed.acquire(key, TRY));
            relay.drop(key, 0);
        }
    }
}
