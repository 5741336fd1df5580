package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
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
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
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

    private void fallBack(Cluster cluster, HoldfastBuilder builder) throws Exception {
        old = new Relay("127.0.0.1", 0, cluster.address(cluster.active()));
        client.close();
        client = builder.addresses("localhost:" + old.port()).build();
        try (Grant first = client.acquire("first")) {
            await("both connections", () -> old.sockets.size() >= 2); // first, or the second one's lookup would block
            first.hold.core.pool.dialer.resolver = host -> {
                if (!host.equals("localhost")) {
                    return InetAddress.getAllByName(host);
                }
                lookups.incrementAndGet();
                resolved.await();
                return found;
            };
        }
        int before = old.accepted.get();
        old.cut();
        grant = client.acquire(key, DEFAULTS.bound());
        await("the fallback", () -> old.accepted.get() > before);
    }

    @AfterEach
    void stopRelay() throws IOException {
        resolved.countDown();
        old.close();
    }

    @Test
    void movesToAnotherServerOnceThatIsUp() throws Exception {
        fallBack(server, server.builder());
        found = InetAddress.getAllByName(NEW_IP);
        assertStays();
        try (Cluster next = Cluster.single(); Relay relay = new Relay(NEW_IP, old.port(), next.address(0))) {
            await("the move", () -> old.sockets.isEmpty() && !relay.sockets.isEmpty());
            client.acquire("next");
            assertEquals(1, count(next, "next", "holders_total"));
        }
    }

    @Test
    void rotationKeepsBoundLock() throws Exception {
        fallBack(server, server.builder());
        try (Relay relay = new Relay(NEW_IP, old.port(), server.address(0))) {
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
        fallBack(server, server.builder());
        assertStays();
    }

    @Test
    void leavesEveryNodeOfTheOldCluster() throws Exception {
        try (Cluster cluster = Cluster.priority(); Cluster next = Cluster.single("HOLDFAST_AUTH_TOKEN=" + Cluster.TOKEN)) {
            fallBack(cluster, cluster.builder()); // the node list is faster than the remembered address
            found = InetAddress.getAllByName(NEW_IP);
            assertStays();
            try (Relay relay = new Relay(NEW_IP, old.port(), next.address(0))) {
                await("the move", () -> !relay.sockets.isEmpty() && !grant.isHeld());
            }
            assertThrows(NoActiveException.class, () -> client.tryAcquire("next"));
        }
    }

    @Test
    void staysWithActiveNodeIfNameLeadsToStandby() throws Exception {
        try (Cluster cluster = Cluster.priority("HOLDFAST_NATIVE_STANDBY=redirect")) {
            fallBack(cluster, cluster.builder().configuredAddressesOnly(true));
            try (Relay relay = new Relay(NEW_IP, old.port(), cluster.address((cluster.active() + 1) % 3))) {
                found = InetAddress.getAllByName(NEW_IP);
                resolved.countDown();
                await("the standby", () -> relay.accepted.get() > 0);
                assertStays();
            }
        }
    }

    @Test
    void rememberedAddressMustPassRedirectCheck() throws Exception {
        fallBack(server, server.builder());
        Core core = grant.hold.core;
        Address target = Address.parse("target.test:" + old.port());
        AtomicBoolean outage = new AtomicBoolean();
        core.pool.dialer.resolver = host -> outage.getAndSet(true) ? found : InetAddress.getAllByName("127.0.0.1");
        core.loop.execute(() -> core.pool.dialExtra(target, null, Expectation.ANY));
        await("the only successful lookup", outage::get);
        AtomicBoolean checked = new AtomicBoolean();
        await("the check", () -> {
            core.loop.execute(() -> core.pool.dialExtra(target, null, welcome -> {
                checked.set(true);
                return "refused";
            }));
            return checked.get();
        });
    }

    @Test
    void keepsBoundLockWhileLookupsFail() throws Exception {
        fallBack(server, server.builder());
        resolved.countDown();
        old.cut();
        grant.extend(Duration.ofMinutes(1));
        assertFalse(isFree());
    }

    @Test
    void refusesAnotherServerAtTheRememberedAddress() throws Exception {
        fallBack(server, server.builder());
        resolved.countDown();
        try (Cluster stranger = Cluster.single()) {
            old.target = Address.parse(stranger.address(0));
            old.cut();
            await("the disconnection", () -> client.status().active().isEmpty());
            await("the refusal", () -> {
                NoActiveException error = assertThrows(NoActiveException.class, () -> client.awaitReady(Duration.ofMillis(100)));
                return error.getMessage().contains("not known to belong to the same cluster");
            });
        }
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
        final AtomicInteger accepted = new AtomicInteger();
        volatile Address target;
        private final ServerSocket listener;

        Relay(String ip, int port, String node) throws IOException {
            listener = new ServerSocket(port, 50, InetAddress.getByName(ip));
            target = Address.parse(node);
            inThread(() -> {
                while (true) {
                    Socket near = listener.accept();
                    Socket far = new Socket(target.host(), target.port());
                    sockets.add(near);
                    if (listener.isClosed()) { // a blocked accept can still succeed after close has returned
                        cut();
                    }
                    accepted.incrementAndGet();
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
