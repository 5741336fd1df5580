package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

/** A client holds a bound lock through a remembered address, and then the slow lookup of the name ends. */
@EnabledOnOs(value = OS.LINUX, disabledReason = "it needs a second loopback address")
class FallbackTest extends ServerTestBase {
    private static final String NEW_IP = "127.0.0.2";

    private final CountDownLatch resolved = new CountDownLatch(1);
    private final AtomicInteger lookups = new AtomicInteger();
    private volatile InetAddress[] found = {};
    private Relay old;
    private Grant grant;

    @BeforeEach
    void fallBack() throws Exception {
        old = new Relay("127.0.0.1", 0, server);
        client.close();
        client = Holdfast.builder().addresses("localhost:" + old.port()).build();
        try (Grant first = client.acquire("first")) {
            first.hold.core.pool.dialer.resolver = host -> {
                lookups.incrementAndGet();
                resolved.await();
                return found;
            };
        }
        await("both connections", () -> old.sockets.size() >= 2);
        old.cut();
        grant = client.acquire(key, DEFAULTS.bound());
    }

    @AfterEach
    void stopRelay() throws IOException {
        resolved.countDown();
        old.close();
    }

    @Test
    void movesToAnotherServerOnceThatIsUp() throws Exception {
        found = InetAddress.getAllByName(NEW_IP);
        assertStays();
        try (Cluster next = Cluster.single(); Relay relay = new Relay(NEW_IP, old.port(), next)) {
            await("the move", () -> old.sockets.isEmpty() && !relay.sockets.isEmpty());
            client.acquire("next");
            assertEquals(1, count(next, "next", "holders_total"));
        }
    }

    @Test
    void rotationKeepsBoundLock() throws Exception {
        try (Relay relay = new Relay(NEW_IP, old.port(), server)) {
            found = InetAddress.getAllByName(NEW_IP);
            resolved.countDown();
            await("the move", () -> old.sockets.isEmpty() && !relay.sockets.isEmpty());
            grant.extend(Duration.ofMinutes(1));
            assertTrue(grant.isHeld());
            assertFalse(isFree());
        }
    }

    @Test
    void emptyLookupChangesNothing() throws Exception {
        assertStays();
    }

    private void assertStays() throws InterruptedException {
        int before = lookups.get();
        resolved.countDown();
        await("another lookup", () -> lookups.get() > before);
        grant.extend(Duration.ofMinutes(1));
        assertTrue(grant.isHeld());
    }

    /** Forwards connections to a single node. Its threads end when it is closed. */
    private static final class Relay implements AutoCloseable {
        final Set<Socket> sockets = ConcurrentHashMap.newKeySet();
        private final ServerSocket listener;

        Relay(String ip, int port, Cluster target) throws IOException {
            listener = new ServerSocket(port, 50, InetAddress.getByName(ip));
            Address address = Address.parse(target.address(0));
            inThread(() -> {
                while (true) {
                    Socket near = listener.accept();
                    Socket far = new Socket(address.host(), address.port());
                    sockets.add(near);
                    inThread(() -> copy(near, far));
                    inThread(() -> copy(far, near));
                }
            });
        }

        int port() {
            return listener.getLocalPort();
        }

        void cut() throws IOException {
            for (Socket socket : Set.copyOf(sockets)) {
                socket.close();
            }
        }

        private long copy(Socket from, Socket to) throws IOException {
            try (from; to) {
                return from.getInputStream().transferTo(to.getOutputStream());
            } finally {
                sockets.remove(from);
            }
        }

        @Override
        public void close() throws IOException {
            listener.close();
            cut();
        }
    }
}
