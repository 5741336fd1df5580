package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofMillis;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.net.InetAddress;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** An auth token leaves the machine only through TLS, unless that is turned off. */
class TokenTlsTest extends ServerTestBase {
    /** Java connects to 127.0.0.1 for it without a lookup, but it is no loopback literal, so it stands for another machine. */
    private static final String REMOTE = "127.1";
    private static final String REASON = "because it has an auth token";

    @ParameterizedTest
    @CsvSource({"127.0.0.1, true", "127.255.0.9, true", "LocalHost, true", "[::1], true", "[0:0:0:0:0:0:0:1], true", "[::ffff:127.0.0.1], true",
        "128.0.0.1, false", "127.0.0.256, false", "127.0.0.1.example, false", "localhost.example, false", "0.0.0.0, false", "[::], false",
        "[fd00::1], false", "[::ffff:10.0.0.1], false", "[:::], false"})
    void onlyLiteralsAndLocalhostAreLoopback(String host, boolean loopback) {
        assertEquals(loopback, Address.parse(host).isLoopback());
    }

    @Test
    void errorNamesTheWayThatApplies() {
        assertRefused("set tls(false) on the builder", remote().authToken(Cluster.TOKEN));
        assertRefused("set HOLDFAST_TLS=false", remote().fromEnv(Map.of("HOLDFAST_AUTH_TOKEN", Cluster.TOKEN, "HOLDFAST_TLS", "")));
        assertRefused("set locks.tls=false", remote().authToken(Cluster.TOKEN).settingNames("locks.nodes", "locks.tls"));
    }

    @Test
    void plainTextNeedsNoTokenOrLoopbackOrAChoice() throws Exception {
        for (HoldfastBuilder builder : new HoldfastBuilder[] {remote(), server.builder().authToken(Cluster.TOKEN),
            remote().authToken(Cluster.TOKEN).tls(false), remote().authToken(Cluster.TOKEN).fromEnv(Map.of("HOLDFAST_TLS", "false"))}) {
            try (Holdfast plain = builder.build()) {
                plain.acquire(key).close();
            }
        }
    }

    @Test
    void tlsThatIsTurnedOnAppliesToLoopback() {
        try (Holdfast secure = server.builder().authToken(Cluster.TOKEN).tls(true).build()) {
            String message = assertThrows(NoActiveException.class, () -> secure.acquire(key)).getMessage();
            assertTrue(message.contains("does not use TLS"), message);
            assertFalse(message.contains(REASON), message);
        }
    }

    @Test
    void tokenThatAppearsLaterIsProtected() throws Exception {
        AtomicReference<String> token = new AtomicReference<>("");
        try (ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, "");
                Holdfast late = Holdfast.builder().addresses(REMOTE + ":" + node.port()).authTokenSupplier(token::get)
                        .reconnect(ofMillis(10)).build()) {
            await("both connections", () -> node.hellos.get() == 2);
            token.set(Cluster.TOKEN);
            node.cut();
            await("further connections", () -> node.ended.get() >= 4);
            assertEquals(2, node.hellos.get());
            assertEquals("", late.status().active());
        }
    }

    @Test
    void addressThatANodeNamesIsProtected() throws Exception {
        try (ScriptedNode standby = new ScriptedNode("n1", "127.0.0.1", 0, ""); ScriptedNode active = new ScriptedNode("n2", "127.0.0.1", 0, "")) {
            standby.redirect = REMOTE + ":" + active.port();
            try (Holdfast redirected = Holdfast.builder().addresses("127.0.0.1:" + standby.port()).authToken(Cluster.TOKEN).build()) {
                redirected.status(); // starts the search for the active node
                await("a connection", () -> active.ended.get() + active.hellos.get() > 0);
                assertEquals(0, active.hellos.get());
            }
        }
    }

    /** The client dials a name's further IP addresses without a lookup. */
    @Test
    void dialByIpAddressIsProtected() throws Exception {
        try (ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, ""); Holdfast local = server.builder().authToken(Cluster.TOKEN).build();
                Grant grant = local.acquire(key)) {
            Core core = grant.hold.core;
            InetAddress ip = InetAddress.getByName("127.0.0.1");
            core.loop.execute(() -> core.pool.dialExtra(Address.parse("locks.test:" + node.port()), ip, Expectation.ANY));
            await("a connection", () -> node.ended.get() + node.hellos.get() > 0);
            assertEquals(0, node.hellos.get());
            core.loop.execute(() -> core.pool.dialExtra(Address.parse("localhost:" + node.port()), ip, Expectation.ANY));
            await("a hello in plain text on loopback", () -> node.hellos.get() == 1);
        }
    }

    private static HoldfastBuilder remote() {
        return Holdfast.builder().addresses(server.address(0).replace("127.0.0.1", REMOTE));
    }

    private void assertRefused(String advice, HoldfastBuilder builder) {
        try (Holdfast refused = builder.build()) {
            String message = assertThrows(NoActiveException.class, () -> refused.acquire(key)).getMessage();
            assertTrue(message.contains(REASON) && message.contains(advice), message);
        }
    }
}
