package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofSeconds;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;

/** A client that is closed while it holds locks. */
class CloseTest extends ServerTestBase {
    @Test
    void closeWaitsOnlyForGrantsThatDelayIt() throws Exception {
        Grant awaited = client.acquire(key, DEFAULTS.delayClose());
        Grant plain = client.acquire(key + "-plain");
        Future<?> closing = inThread(Executors.callable(client::close));
        await("the loss of the other grant", () -> !plain.isHeld());
        assertThrows(ClosedException.class, () -> client.acquire(key + "-new", DEFAULTS.delayClose()));
        awaited.extend(ofSeconds(600));
        assertFalse(closing.isDone());
        awaited.close();
        closing.get(20, SECONDS);
        assertTrue(isFree());
    }

    @Test
    void grantThatOutlastsTheWaitIsLeftToExpire() throws Exception {
        Grant grant = client.acquire(key, DEFAULTS.delayClose());
        grant.hold.core.close(100 * Time.MILLI);
        assertEquals(LossReason.CLOSED, assertThrows(LockLostException.class, grant::close).reason());
        assertFalse(isFree());
    }

    @Test
    void warningIsLoggedInAShutdownHook() throws Exception {
        Process program = Jvm.command(List.of(), Exiting.class, server.address(0), key).start();
        String output = new String(program.getInputStream().readAllBytes(), UTF_8);
        assertEquals(1, output.lines().filter(line -> line.contains("lost the lock \"" + key + "\"")).count(), output);
    }

    /** Closes its client after java.util.logging has shut down. Its observer is blocked. */
    static final class Exiting {
        private Exiting() {}

        public static void main(String[] arguments) throws InterruptedException {
            Logger root = Logger.getLogger("");
            assertEquals(1, root.getHandlers().length);
            Holdfast client = Holdfast.builder().addresses(arguments[0]).observer(event -> new Semaphore(0).acquireUninterruptibly()).build();
            awaitLog(client.acquire(arguments[1]).hold.core);
            Runtime.getRuntime().addShutdownHook(new Thread(() -> {
                await("the end of logging", () -> root.getHandlers().length == 0);
                client.close();
            }));
        }
    }
}
