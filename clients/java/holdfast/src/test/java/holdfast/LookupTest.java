package holdfast;

import static holdfast.ServerTestBase.skipTime;
import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.testing.Cluster;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Semaphore;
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

/** Each dial looks up its name. At first, localhost leads to n1. */
@EnabledOnOs(value = OS.LINUX, disabledReason = "it needs a second loopback address")
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class LookupTest {
    private static final String N1 = "127.0.0.1";
    private static final String N2 = "127.0.0.2";
    private static final long FAILURE_CACHE = 10 * Time.SECOND;
    private static final Dialer.Resolver UNKNOWN = host -> {
        throw new UnknownHostException(host);
    };
    @TempDir
    private static Path files;

    private ScriptedNode n1;
    private ScriptedNode n2;
    private HoldfastBuilder builder;
    private Holdfast client;

    @BeforeAll
    static void issueCertificates() throws IOException {
        StringBuilder all = new StringBuilder();
        Map<String, String> altNames = Map.of("localhost", "DNS:localhost", "locks", "DNS:locks", "ips", "IP:" + N1 + ",IP:" + N2);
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
        n2.token = n1.token + 1;
        builder = Holdfast.builder().addresses("localhost:" + n1.port()).reconnect(Duration.ofMillis(50));
    }

    @AfterEach
    void stop() throws IOException {
        client.close();
        n1.close();
        n2.close();
    }

    @Test
    void failedLookupLeadsToTheLastAddressInEachOutage() throws Exception {
        Core core = reconnectWith(2, UNKNOWN);
        await("new connections", () -> n1.hellos.get() == 4 && isConnected());
        skipTime(core, FAILURE_CACHE);
        n1.cut();
        await("new connections after the next outage", () -> n1.hellos.get() >= 6);
    }

    @ParameterizedTest
    @CsvSource({"ours, n3, ours, true", "ours, n1, theirs, false", "'', n1, '', true", "'', n3, '', false"})
    void longOutageEndsOnlyAtTheSameNodeOrCluster(String firstCluster, String node, String cluster, boolean accepted) throws Exception {
        n1.cluster = firstCluster;
        client = builder.build();
        Core core = client.acquire("first").hold.core;
        await("the connections", this::isConnected);
        core.pool.dialer.resolver = UNKNOWN;
        n1.withholdsWelcomes = true;
        n1.cut();
        await("dials of the last address", () -> n1.withheld.size() == 2);
        skipTime(core, FAILURE_CACHE);
        n1.name = node;
        n1.cluster = cluster;
        n1.withholdsWelcomes = false;
        n1.cut();
        await("an outcome", () -> isConnected() || hasError("unknown host"));
        assertEquals(accepted, isConnected());
    }

    @Test
    void slowLookupDoesNotDelayAnotherAddress() throws Exception {
        Semaphore hanging = new Semaphore(0);
        n2.redirect = "";
        builder.addresses("localhost:" + n1.port(), N2 + ":" + n2.port());
        reconnectWith(1, host -> {
            if (host.equals("localhost")) {
                hanging.acquire();
            }
            return InetAddress.getAllByName(host);
        });
        try {
            await("the lookup", hanging::hasQueuedThreads);
            await("the first connection to n2", () -> n2.hellos.get() > 0);
            n2.cut();
            n2.redirect = null;
            assertEquals(n2.token, client.acquire("second").token());
        } finally {
            hanging.release(1000);
        }
    }

    @ParameterizedTest
    @CsvSource({", localhost, true", ", ips, false", ", , false", "locks, locks, true", "locks, localhost, false"})
    void verifiesTheNameAtItsNewAddress(String serverName, String presented, boolean accepted) throws Exception {
        n1.tls = presenting(serverName == null ? "localhost" : serverName);
        n2.tls = presented == null ? null : presenting(presented);
        builder.tlsCa(files.resolve("ca.pem"));
        if (serverName != null) {
            builder.tlsServerName(serverName);
        }
        reconnectWith(2, host -> InetAddress.getAllByName(N2));
        await("a hello, or repeated refusals", () -> n2.hellos.get() > 0 || n2.ended.get() >= 4);
        assertEquals(accepted, n2.hellos.get() > 0);
    }

    private static SSLContext presenting(String name) {
        TextFile certificate = new TextFile("certificate", files.resolve(name + ".pem"));
        return new PemFiles(certificate, certificate, new TextFile("key", files.resolve(name + ".key"))).context(warning -> { });
    }

    /** Waits for that many connections to n1, replaces DNS, and ends them. */
    private Core reconnectWith(int connections, Dialer.Resolver resolver) throws Exception {
        client = builder.build();
        Core core = client.acquire("first").hold.core;
        await("the connections", () -> n1.hellos.get() >= connections);
        core.pool.dialer.resolver = resolver;
        n1.cut();
        return core;
    }

    private boolean hasError(String text) {
        return client.status().connections().stream().allMatch(each -> each.error().contains(text));
    }

    private boolean isConnected() {
        return client.status().connections().stream().allMatch(each -> each.state() == ConnectionStatus.State.CONNECTED);
    }
}
