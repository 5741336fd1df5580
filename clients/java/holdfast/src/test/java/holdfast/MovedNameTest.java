package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Which connections a client keeps when a name moves, and which certificates it accepts then. At first, localhost leads to n1. */
@EnabledOnOs(value = OS.LINUX, disabledReason = "it needs further loopback addresses")
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class MovedNameTest {
    private static final String N1 = "127.0.0.1";
    private static final String N2 = "127.0.0.2";
    private static final String N9 = "127.0.0.9";
    @TempDir
    private static Path files;

    private final Map<String, List<String>> names = new ConcurrentHashMap<>(Map.of("localhost", List.of(N1), "n2.test", List.of(N2)));
    private ScriptedNode n1;
    private ScriptedNode n2;
    private ScriptedNode n9;
    private HoldfastBuilder builder;
    private Holdfast client;
    private Grant first;

    @BeforeAll
    static void issueCertificates() throws IOException {
        StringBuilder all = new StringBuilder();
        Map<String, String> altNames = Map.of("localhost", "DNS:localhost", "locks", "DNS:locks", "ips", "IP:" + N1 + ",IP:" + N9);
        for (Map.Entry<String, String> entry : altNames.entrySet()) {
            String name = entry.getKey();
            String command = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=" + name
                    + " -addext subjectAltName=" + entry.getValue() + " -keyout " + name + ".key -out " + name + ".pem";
            Cluster.run(new ProcessBuilder(command.split(" ")).directory(files.toFile()));
            all.append(Files.readString(files.resolve(name + ".pem")));
        }
        Files.writeString(files.resolve("ca.pem"), all);
    }

    @BeforeEach
    void startNodes() throws IOException {
        n1 = new ScriptedNode("n1", N1, 0, "ours");
        n2 = new ScriptedNode("n2", N2, n1.port(), "ours");
        n9 = new ScriptedNode("n9", N9, n1.port(), "theirs");
        builder = Holdfast.builder().addresses("localhost:" + n1.port()).reconnect(Duration.ofMillis(50));
    }

    @AfterEach
    void stop() throws IOException {
        client.close();
        for (ScriptedNode node : List.of(n1, n2, n9)) {
            node.close();
        }
    }

    @ParameterizedTest
    @CsvSource({
        // n1's role and cluster, n9's role and cluster, and whether the connections to n1 and to its active node n2 end
        "active, ours, standby, ours, false, false", "active, ours, standby, '', false, false", "active, '', standby, '', false, false",
        "active, ours, active, ours, true, false", "active, ours, standby, theirs, true, false", "active, '', active, '', true, false",
        "standby, ours, standby, ours, true, false", "standby, ours, standby, '', false, false",
        "standby, ours, active, theirs, true, true", "standby, ours, standby, theirs, true, true", "standby, ours, active, '', true, true",
    })
    void whichConnectionsEnd(String role, String ours, String newRole, String theirs, boolean leavesN1, boolean leavesN2) throws Exception {
        n1.cluster = ours;
        n9.cluster = theirs;
        n9.redirect = newRole.equals("active") ? null : "";
        connect();
        if (role.equals("standby")) {
            redirectToN2();
        }
        Connection old = fallBack("localhost", n1);
        List<Connection> toN2 = connectionsTo(n2);
        moveToN9();
        assertEquals(leavesN1, onLoop(old::isClosed));
        assertEquals(leavesN2, onLoop(() -> toN2.stream().anyMatch(Connection::isClosed)));
    }

    @Test
    void keepsAnotherConfiguredAddress() throws Exception {
        n2.redirect = "";
        builder.addresses("localhost:" + n1.port(), N2 + ":" + n1.port());
        connect();
        Connection old = fallBack("localhost", n1);
        List<Connection> toN2 = connectionsTo(n2);
        moveToN9();
        assertTrue(onLoop(old::isClosed));
        assertTrue(onLoop(() -> toN2.stream().anyMatch(Connection::isOpen)));
    }

    @ParameterizedTest
    @CsvSource({"ours, true", "theirs, false"})
    void followsARedirectsNameOnlyWithinItsCluster(String theirs, boolean follows) throws Exception {
        n9.cluster = theirs;
        connect();
        redirectToN2();
        Connection old = fallBack("n2.test", n2);
        names.put("n2.test", List.of(N9));
        await("the move, or repeated refusals", () -> n9.ended.get() >= 4 || onLoop(old::isClosed));
        assertEquals(follows, onLoop(old::isClosed));
    }

    @Test
    void endsAConnectionThatNeverDropped() throws Exception {
        connect();
        Connection old = fallBack("localhost", n1);
        Pool pool = first.hold.core.pool;
        Connection byName = onLoop(() -> { // as if one endpoint's lookup had succeeded before the outage
            Endpoint endpoint = new Endpoint(first.hold.core, old.address, 0);
            endpoint.connection = pool.add(old.address, Expectation.ANY);
            pool.endpoints.add(endpoint);
            pool.dialer.dial(endpoint.connection, old.ip);
            return endpoint.connection;
        });
        await("the connection", () -> onLoop(byName::isOpen));
        moveToN9();
        assertTrue(onLoop(byName::isClosed));
    }

    @Test
    void staysAtAnAddressThatTheNameStillHas() throws Exception {
        connect();
        Connection old = fallBack("localhost", n1);
        names.put("localhost", List.of(N9, N1));
        await("the lookup", () -> onLoop(() -> old.fallback == null || old.isClosed()));
        assertTrue(onLoop(old::isOpen));
    }

    @Test
    void keepsDiallingTheLatestAddressesWhileLookupsFail() throws Exception {
        for (ScriptedNode starting : List.of(n2, n9)) {
            starting.cluster = "";
            starting.redirect = "";
        }
        connect();
        Connection old = fallBack("localhost", n1);
        names.put("localhost", List.of(N2));
        await("n2", () -> n2.hellos.get() > 0);
        names.put("localhost", List.of("127.0.0.7", N9));
        await("n9", () -> n9.hellos.get() > 0);
        names.put("localhost", List.of());
        n9.redirect = null;
        n9.cut();
        await("the move", () -> onLoop(old::isClosed));
    }

    @Test
    void takesItsWaiterAlongAndLeavesNothingOfTheOldCluster() throws Exception {
        n2.redirect = "";
        connect();
        fallBack("localhost", n1);
        n1.report("n2=" + N2 + ":" + n1.port() + "#n2");
        client.acquire("after the list");
        n1.withholds = true;
        Future<Boolean> bothHeld = client.acquireAsync(first.key(), LockOptions.defaults().autoExtend()).thenApply(second -> first.isHeld());
        n1.withheld.take();
        moveToN9();
        assertFalse(bothHeld.get());

        fallBack("localhost", n9);
        n1.withholds = false;
        n2.redirect = null;
        n9.close();
        await("the disconnection", () -> connectionsTo(n9).isEmpty());
        assertThrows(NoActiveException.class, () -> client.awaitReady(Duration.ofMillis(600)));
    }

    @ParameterizedTest
    @CsvSource({
        "last, , localhost, true", "last, , ips, false", "last, , , false", "last, locks, locks, true", "last, locks, localhost, false",
        "new, , localhost, true", "new, , ips, false", "new, , , false", "new, locks, locks, true", "new, locks, localhost, false",
    })
    void verifiesTheNameAtEveryAddress(String where, String serverName, String presented, boolean accepted) throws Exception {
        n1.tls = presenting(serverName == null ? "localhost" : serverName);
        builder.tlsCa(files.resolve("ca.pem"));
        if (serverName != null) {
            builder.tlsServerName(serverName);
        }
        connect();
        fallBack("localhost", n1);
        await("the handshakes with the first certificate", // a slow one is dialled again
                () -> onLoop(() -> first.hold.core.pool.connections.stream().allMatch(c -> c.isOpen() || c.ip == null)));
        ScriptedNode target = where.equals("last") ? n1 : n9;
        target.tls = presented == null ? null : presenting(presented);
        int hellos = target.hellos.get();
        int dials = target.accepted.get();
        names.put("localhost", target == n9 ? List.of(N9) : List.of());
        target.cut();
        await("a dial", () -> target.accepted.get() > dials);
        names.put("localhost", List.of()); // later dials are by IP address
        await("a hello, or repeated refusals", () -> target.hellos.get() > hellos || target.ended.get() >= dials + 4);
        assertEquals(accepted, target.hellos.get() > hellos);
    }

    private static SSLContext presenting(String name) {
        TextFile certificate = new TextFile("certificate", files.resolve(name + ".pem"));
        return new PemFiles(certificate, certificate, new TextFile("key", files.resolve(name + ".key"))).context(warning -> { });
    }

    private void connect() throws InterruptedException {
        client = builder.build();
        first = client.acquire("first");
        Pool pool = first.hold.core.pool;
        pool.dialer.resolver = host -> {
            List<InetAddress> found = new ArrayList<>();
            for (String ip : names.getOrDefault(host, List.of(host))) {
                found.add(InetAddress.getByName(ip));
            }
            return found.toArray(InetAddress[]::new);
        };
        await("all connections", () -> onLoop(() -> pool.connections.stream().allMatch(Connection::isOpen)
                && pool.endpoints.stream().allMatch(endpoint -> endpoint.connection != null)));
    }

    private void redirectToN2() throws InterruptedException {
        n1.redirect = "n2.test:" + n1.port();
        client.acquire("redirected");
    }

    /** Lets lookups of the name fail, and returns the next connection to the node's remembered address. */
    private Connection fallBack(String name, ScriptedNode node) throws Exception {
        names.put(name, List.of());
        await("the fallback", () -> {
            List<Connection> open = connectionsTo(node);
            if (onLoop(() -> open.stream().anyMatch(c -> c.fallback == null))) {
                node.cut();
                await("the disconnection", () -> onLoop(() -> open.stream().allMatch(Connection::isClosed)));
                client.acquire("meanwhile", LockOptions.defaults().shared());
                return false;
            }
            return !open.isEmpty();
        });
        return connectionsTo(node).get(0);
    }

    /** Returns once the client has judged n9's welcome. */
    private void moveToN9() {
        names.put("localhost", List.of(N9));
        await("n9", () -> !connectionsTo(n9).isEmpty());
    }

    private List<Connection> connectionsTo(ScriptedNode node) throws Exception {
        return onLoop(() -> first.hold.core.pool.connections.stream().filter(c -> c.isOpen() && c.welcome.node().equals(node.name)).toList());
    }

    private <T> T onLoop(Callable<T> query) throws Exception {
        FutureTask<T> task = new FutureTask<>(query);
        first.hold.core.loop.execute(task);
        return task.get();
    }
}
