package holdfast;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofDays;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Arguments, environment variables and auth tokens. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SettingsTest {
    private static final String SECRET = "secret-0123456789abcdef";
    private static final LockOptions DEFAULTS = LockOptions.defaults();
    @TempDir
    private Path files;

    @Test
    void onlyIpv6AddressesHaveSeveralColons() {
        for (String entry : List.of("10.0.0.1:7620:7621", "tcp:db1:7620", "[db1]:7620")) {
            assertThrows(IllegalArgumentException.class, () -> new Environment(Map.of("HOLDFAST_ADDRS", entry)).addresses(Environment.ADDRS), entry);
        }
        assertEquals("[[::1]:7620, [fe80::1%eth0]:7630, [1:2:3:4:5:6:7:8]:7620]",
                new Environment(Map.of("HOLDFAST_ADDRS", "::1,[fe80::1%eth0]:7630,1:2:3:4:5:6:7:8")).addresses(Environment.ADDRS).toString());
    }

    @Test
    void badArgumentsAreNamed() throws Exception {
        try (Cluster node = Cluster.single(); Holdfast client = node.builder().build(); Grant grant = client.acquire("held")) {
            for (String key : Arrays.asList(null, "", "a\nb", "\uD83D", "é".repeat(513))) {
                assertNames("key", () -> client.acquire(key), () -> client.acquireAsync(key, DEFAULTS.autoExtend()), () -> client.lock(key),
                        () -> client.holders(key), () -> client.follow(key), () -> client.withLockAsync(key, held -> null),
                        () -> client.lead(key, held -> { }), () -> client.acquireAll(Arrays.asList("a", key)));
            }
            for (Duration lease : Arrays.asList(null, Duration.ZERO, ofMillis(-1), ofDays(50), ofSeconds(Long.MAX_VALUE))) {
                assertNames("lease", () -> DEFAULTS.lease(lease), () -> grant.extend(lease), () -> grant.extendAsync(lease));
            }
            assertNames("keys", () -> client.acquireAll(null), () -> client.acquireAll(List.of("a", "a")));
            assertNames("options", () -> client.acquire("k", null));
            assertNames("work", () -> client.withLock("k", null), () -> client.withLockAsync("k", null), () -> client.lead("k", null));
            assertNames("maxWait", () -> DEFAULTS.maxWait(ofMillis(-1)), () -> client.lock("k", DEFAULTS.maxWait(ofSeconds(1))));
            assertNames("maxHold", () -> DEFAULTS.maxHold(Duration.ZERO),
                    () -> client.acquire("k", DEFAULTS.lease(ofSeconds(1)).maxHold(ofSeconds(1))),
                    () -> client.withLock("k", DEFAULTS.autoExtend(false).maxHold(ofSeconds(1)), held -> { }));
            assertNames("slots", () -> DEFAULTS.slots(0), () -> DEFAULTS.slots(65_536));
            assertNames("weight", () -> DEFAULTS.weight(257), () -> client.acquire("k", DEFAULTS.slots(2).weight(3)));
            assertNames("shared", () -> client.acquire("k", DEFAULTS.shared().slots(2)));
            assertNames("value", () -> DEFAULTS.value("v".repeat(257)), () -> DEFAULTS.value("\uDC00"));
            assertNames("ticket", () -> DEFAULTS.ticket(new byte[16]), () -> DEFAULTS.ticket(new byte[] {1}));
            assertNames("delay", () -> grant.releaseAfter(null), () -> grant.releaseAfter(ofDays(50)));
            assertNames("timeout", () -> client.awaitReady(Duration.ZERO));
        }
        HoldfastBuilder builder = Holdfast.builder();
        assertNames("addresses", builder::addresses, () -> builder.addresses("a:0"), () -> builder.addresses("a:1,b:2"),
                () -> builder.addresses("http://a/?token=" + SECRET), () -> builder.addresses("user:" + SECRET + "@a"));
        assertNames("owner", () -> builder.owner("a\tb"), () -> builder.owner("o".repeat(256)));
        assertNames("authToken", () -> builder.authToken(null), () -> builder.authToken(SECRET.repeat(1000)));
        assertNames("authTokenFile", () -> builder.authTokenFile(Path.of(SECRET)), () -> builder.authTokenFile(files));
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', value = {
        "a|[a:7620]", "' a:1, b:2 ,a:1,'|[a:1, b:2]", "a:1 tcp://b:2|[a:1, b:2]", "7000,:7001|[127.0.0.1:7000, 127.0.0.1:7001]",
        "::1|[[::1]:7620]", "[fd00::2]:1|[[fd00::2]:1]", "'\uFEFFa:1,\u00A0b:2\u200B'|[a:1, b:2]"})
    void readsAddresses(String value, String expected) {
        assertEquals(expected, new Environment(Map.of("HOLDFAST_ADDRS", value)).addresses(Environment.ADDRS).toString());
    }

    @Test
    void badVariablesAreNamed() {
        for (String value : List.of(",", "a:65536", "a;b", "fd00::2:7620", "http://a:7621", "user:" + SECRET + ",x@a")) {
            assertNames("HOLDFAST_ADDRS", () -> new Environment(Map.of("HOLDFAST_ADDRS", value)).addresses(Environment.ADDRS));
        }
        for (String name : List.of("HOLDFAST_HTTP_ADDRS", "HOLDFAST_ADDR")) {
            assertNames("HOLDFAST_ADDRS", () -> new Environment(Map.of(name, "a:1")).addresses(Environment.ADDRS));
        }
        try (Cluster node = Cluster.single()) {
            for (String name : List.of("HOLDFAST_AUTH_TOKEN_FILE", "HOLDFAST_TLS", "HOLDFAST_TLS_CA")) {
                assertNames(name, () -> Holdfast.builder().addresses(node.addresses()).fromEnv(Map.of(name, SECRET)).build());
            }
        }
        assertNames("HOLDFAST_AUTH_TOKEN and HOLDFAST_AUTH_TOKEN_FILE",
                () -> new Environment(Map.of("HOLDFAST_AUTH_TOKEN", SECRET, "HOLDFAST_AUTH_TOKEN_FILE", "file")).authToken());
    }

    @Test
    void variableNamesIgnoreCaseOnlyOnWindows() {
        Map<String, String> variables = Map.of("Holdfast_Tls", "true");
        assertEquals("true", new Environment(variables, "Windows 11").get("HOLDFAST_TLS"));
        assertNull(new Environment(variables, "Linux").tls());
    }

    @ParameterizedTest
    @CsvSource({"HOLDFAST_ADDRS, ''", "HOLDFAST_ADDRS, ' '", "HOLDFAST_HTTP_ADDRS, ''", "HOLDFAST_URL, " + SECRET, "HOLDFAST_NATIVE_ADDR, db1:7620"})
    void refusesThisMachineIfAnotherServerSeemsToBeMeant(String name, String value) {
        Exception error = assertThrows(IllegalArgumentException.class, () -> new Environment(Map.of(name, value)).addresses(Environment.ADDRS));
        assertTrue(error.getMessage().contains(name) && error.getMessage().endsWith("list the nodes in HOLDFAST_ADDRS"), error.getMessage());
        assertNoSecret(error);
        try (Cluster node = Cluster.single()) {
            node.builder().fromEnv(Map.of(name, value)).build().close();
        }
    }

    @Test
    void otherVariablesDoNotHideTheAddresses() {
        assertEquals("[a:7620]", new Environment(Map.of("HOLDFAST_ADDRS", "a", "HOLDFAST_HOST", "b")).addresses(Environment.ADDRS).toString());
        assertEquals(List.of(Address.DEFAULT), new Environment(Map.of("HOLDFAST_NATIVE_ADDR", ":7620")).addresses(Environment.ADDRS));
    }

    /** Takes a lock through a builder that has only the addresses in its arguments, and exits without releasing it. */
    static final class PlainBuilder {
        public static void main(String[] args) throws InterruptedException {
            HoldfastBuilder builder = args.length == 0 ? Holdfast.builder() : Holdfast.builder().addresses(args);
            builder.build().acquire("plain", LockOptions.defaults().shared());
        }
    }

    @Test
    void onlyABuilderWithoutAddressesReadsTheEnvironment() {
        try (Cluster node = Cluster.single("HOLDFAST_AUTH_TOKEN=" + Cluster.TOKEN); Cluster open = Cluster.single()) {
            ProcessBuilder reading = Jvm.command(List.of(), PlainBuilder.class);
            reading.environment().putAll(Map.of("HOLDFAST_ADDRS", node.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN));
            Cluster.run(reading);
            assertEquals(1, ServerTestBase.count(node, "plain", "holders_total"));
            ProcessBuilder ignoring = Jvm.command(List.of(), PlainBuilder.class, open.address(0));
            ignoring.environment().putAll(Map.of("HOLDFAST_ADDRS", "", "HOLDFAST_TLS", "true"));
            Cluster.run(ignoring);
        }
    }

    @Test
    void builderOverridesVariables() throws Exception {
        Map<String, String> env = Map.of("HOLDFAST_ADDRS", "not/valid", "HOLDFAST_AUTH_TOKEN_FILE", "missing", "HOLDFAST_TLS", "true");
        try (Cluster node = Cluster.single("HOLDFAST_AUTH_TOKEN=" + SECRET);
                Holdfast client = node.builder().tls(false).fromEnv(env).build()) {
            client.awaitReady(ofSeconds(30));
        }
    }

    @Test
    void tokenFileSurvivesARotation() throws Exception {
        Path servers = Files.writeString(files.resolve("server"), SECRET);
        Path clients = Files.writeString(files.resolve("client"), SECRET + "\r\n");
        try (Cluster node = Cluster.single("HOLDFAST_AUTH_TOKEN_FILE=" + servers);
                Holdfast client = Holdfast.builder()
                        .fromEnv(Map.of("HOLDFAST_ADDRS", node.address(0), "HOLDFAST_AUTH_TOKEN_FILE", clients.toString())).build();
                Grant grant = client.acquire("key")) {
            Files.delete(clients); // the last token applies meanwhile
            node.killAll();
            node.restartAll();
            grant.extend(ofSeconds(60));
            Files.writeString(servers, "new-" + SECRET);
            Files.writeString(clients, "\uFEFFnew-" + SECRET + "\n");
            node.killAll();
            node.restartAll();
            grant.extend(ofSeconds(90));
        }
    }

    @ParameterizedTest
    @CsvSource({"UTF-16, e", "UTF-16LE, e", "ISO-8859-1, \u00E9"})
    void tokenFileThatIsNotUtf8IsRefused(String charset, String ending) throws Exception {
        Path file = Files.writeString(files.resolve("token"), SECRET + ending, Charset.forName(charset));
        Exception error = assertThrows(IllegalArgumentException.class, () -> Holdfast.builder().authTokenFile(file));
        assertEquals("authTokenFile: the file holds no usable auth token: save the file as UTF-8", error.getMessage());
    }

    @Test
    void wrongTokenFailsEvenAPatientCallAndIsNotShown() {
        try (Logs logs = new Logs();
                Cluster node = Cluster.single("HOLDFAST_AUTH_TOKEN=" + Cluster.TOKEN);
                Holdfast client = node.builder().authToken(SECRET).build()) {
            for (Executable call : List.<Executable>of(client.lock("key")::lock, () -> client.awaitReady(ofSeconds(600)))) {
                assertNoSecret(assertThrows(UnauthorizedException.class, call));
            }
            await("a warning", () -> logs.text().contains("cannot connect to " + node.address(0)));
            assertFalse(logs.text().contains(SECRET));
        }
    }

    @Test
    void fencingTokensAreNotShown() throws Exception {
        try (Logs logs = new Logs(); Cluster node = Cluster.single(); Holdfast client = node.builder().build()) {
            Grant grant = client.acquire("shown");
            String text = grant + " " + client.holders("shown");
            client.close();
            await("a warning", () -> logs.text().contains("shown"));
            text += assertThrows(LockLostException.class, grant::close) + logs.text();
            assertFalse(text.contains(Long.toString(grant.token())), text);
        }
    }

    @Test
    void closeWritesEachPendingWarningOnce() throws Exception {
        try (Logs logs = new Logs(); Cluster node = Cluster.single(); Holdfast client = node.builder().build()) {
            client.acquire("unreleased").hold.core.workers.log.execute(() -> assertDoesNotThrow(() -> Thread.sleep(100))); // a slow log
            client.close();
            assertEquals(1, logs.text().lines().filter(line -> line.contains("unreleased")).count(), logs.text());
        }
    }

    private static void assertNames(String argument, Executable... calls) {
        for (Executable call : calls) {
            RuntimeException error = assertThrows(RuntimeException.class, call, argument);
            assertTrue(error instanceof IllegalArgumentException || error instanceof NullPointerException, error.toString());
            assertTrue(error.getMessage().startsWith(argument + ": "), argument + " is not named by " + error);
            assertNoSecret(error);
        }
    }

    private static void assertNoSecret(Throwable error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        assertFalse(trace.toString().contains(SECRET), trace.toString());
    }
}
