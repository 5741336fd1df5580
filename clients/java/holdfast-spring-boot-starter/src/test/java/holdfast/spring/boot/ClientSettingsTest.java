package holdfast.spring.boot;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import holdfast.NoActiveException;
import holdfast.testing.Cluster;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.ssl.DefaultSslBundleRegistry;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.boot.ssl.SslStoreBundle;
import org.springframework.boot.ssl.pem.PemSslStoreBundle;
import org.springframework.boot.ssl.pem.PemSslStoreDetails;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.StandardEnvironment;

/** Each setting without the others. In a row, a name in upper case is an environment variable. */
@Timeout(value = 30, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ClientSettingsTest {
    private static final int TLS_HANDSHAKE = 0x16;

    @TempDir
    private Path files;

    @ParameterizedTest
    @CsvSource({"'', false", "ssl.enabled=true, true", "ssl.server-name=locks.test, true", "ssl.bundle=locks, true",
        "HOLDFAST_TLS=true, true", "HOLDFAST_TLS_SERVER_NAME=locks.test, true", "HOLDFAST_SSL_ENABLED=true, true",
        "ssl.enabled=true HOLDFAST_TLS=false, true", "ssl.bundle= ssl.server-name= HOLDFAST_TLS=true, true",
        "ssl.enabled=false ssl.bundle=locks ssl.server-name=locks.test, false", "ssl.enabled=false HOLDFAST_TLS=true, false"})
    void turnsTlsOnOrOff(String settings, boolean tls) throws IOException {
        assertEquals(tls, firstBytes(settings).charAt(0) == TLS_HANDSHAKE);
    }

    /** The host 127.1 leads to this machine, but is no loopback literal. */
    @Test
    void authTokenNeedsTlsUnlessThePropertyTurnsItOff() throws Exception {
        try (Cluster node = Cluster.single()) {
            String settings = "auth-token=secret addresses=" + node.address(0).replace("127.0.0.1", "127.1");
            try (Holdfast secure = builder(settings).build(); Holdfast plain = builder(settings + " ssl.enabled=false").build()) {
                String message = assertThrows(NoActiveException.class, () -> secure.acquire("key")).getMessage();
                assertTrue(message.contains("set holdfast.ssl.enabled=false"), message);
                plain.acquire("key").close();
            }
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"HOLDFAST_ADDRS=", "HOLDFAST_URL=locks.test"})
    void refusesThisMachineIfAnotherServerSeemsToBeMeant(String variable) {
        String message = assertThrows(IllegalArgumentException.class, builder(variable)::build).getMessage();
        assertTrue(message.endsWith("list the nodes in holdfast.addresses"), message);
    }

    @Test
    void bundleAndServerNameAlsoApplyIfTlsIsTurnedOn() {
        HoldfastBuilder builder = builder("ssl.enabled=true ssl.bundle=locks ssl.server-name=locks.test");
        assertEquals("locks.test", field(builder, "tlsServerName"));
        assertNotNull(field(builder, "tlsContext"));
    }

    @Test
    void mismatchedRenewalOfABundleIsIgnored() throws Exception {
        issue("old", "ec -pkeyopt ec_paramgen_curve:P-256");
        issue("ec", "ec -pkeyopt ec_paramgen_curve:P-256");
        issue("rsa", "rsa:2048");
        issue("ed25519", "ed25519");
        var bundles = new DefaultSslBundleRegistry("locks", bundle("old", "old"));
        Supplier<SSLContext> context = ClientSettings.follow(bundles, "locks");
        for (String name : List.of("ec", "rsa", "ed25519")) {
            SSLContext before = context.get();
            bundles.updateBundle("locks", bundle(name, "old"));
            assertSame(before, context.get(), name);
            bundles.updateBundle("locks", bundle(name, name));
            assertNotSame(before, context.get(), name);
        }
        SSLContext before = context.get();
        bundles.updateBundle("locks", SslBundle.of(SslStoreBundle.NONE));
        assertNotSame(before, context.get(), "a bundle without a key");
    }

    @ParameterizedTest
    @ValueSource(strings = {"auth-token=right", "auth-token=right\n", "auth-token-file=@", "HOLDFAST_AUTH_TOKEN=right", "HOLDFAST_AUTH_TOKEN_FILE=@",
        "auth-token=right HOLDFAST_AUTH_TOKEN=wrong", "auth-token=right HOLDFAST_AUTH_TOKEN_FILE=missing",
        "auth-token-file=@ HOLDFAST_AUTH_TOKEN=wrong", "auth-token-file=@ HOLDFAST_AUTH_TOKEN_FILE=missing",
        "auth-token= HOLDFAST_AUTH_TOKEN=right", "auth-token= auth-token-file=@", "auth-token=right auth-token-file=",
        "auth-token=${HOLDFAST_AUTH_TOKEN:wrong} HOLDFAST_AUTH_TOKEN=right"})
    void sendsTheRightAuthToken(String settings) throws IOException {
        Files.writeString(files.resolve("token"), "right");
        String hello = firstBytes(settings);
        assertTrue(hello.contains("\0\5right"), hello); // with its length
    }

    @Test
    void authTokenFileIsReadAgain() throws IOException {
        Path file = Files.writeString(files.resolve("token"), "old");
        Supplier<?> token = (Supplier<?>) field(builder("auth-token-file=@"), "authToken");
        Files.writeString(file, "new");
        assertEquals("new", token.get());
    }

    @ParameterizedTest
    @CsvSource({"reconnect=7s, reconnect, 7000000000", "release-retry=7s, releaseRetry, 7000000000", "ping-interval=7s, pingInterval, 7000000000",
        "ping-timeout=7s, pingTimeout, 7000000000", "patient=true, patient, true", "configured-addresses-only=true, configuredOnly, true",
        "owner=shop, owner, shop", "'addresses=a,b:1', addresses, '[a:7620, b:1]'"})
    void propertyChangesOnlyItsOwnSetting(String property, String changed, String value) {
        HoldfastBuilder builder = builder(property);
        for (String name : List.of("reconnect", "releaseRetry", "pingInterval", "pingTimeout", "patient", "configuredOnly", "owner", "addresses")) {
            assertEquals(name.equals(changed) ? value : String.valueOf(field(Holdfast.builder(), name)), String.valueOf(field(builder, name)), name);
        }
    }

    @ParameterizedTest
    @CsvSource({"'', ''", "key-prefix=shop/, shop/", "HOLDFAST_KEY_PREFIX=shop/, shop/", "HOLDFAST_KEYPREFIX=shop/, shop/",
        "key-prefix=${APP}/ APP=shop, shop/", "key-prefix=shop/ own-property=1, shop/"})
    void readsTheKeyPrefix(String settings, String prefix) {
        assertEquals(prefix, PropertyBinder.keyPrefix(environment(settings)));
    }

    private void issue(String name, String keyType) {
        String command = "openssl req -x509 -nodes -newkey " + keyType + " -subj /CN=" + name + " -keyout " + name + ".key -out " + name + ".pem";
        Cluster.run(new ProcessBuilder(command.split(" ")).directory(files.toFile()));
    }

    private SslBundle bundle(String certificate, String key) throws IOException {
        PemSslStoreDetails pair = PemSslStoreDetails.forCertificate(Files.readString(files.resolve(certificate + ".pem")))
                .withPrivateKey(Files.readString(files.resolve(key + ".key")));
        return SslBundle.of(new PemSslStoreBundle(pair, null));
    }

    /** Returns what a client with these settings sends when it connects. */
    private String firstBytes(String settings) throws IOException {
        try (ServerSocket node = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"))) {
            Holdfast client = builder(settings).addresses("127.0.0.1:" + node.getLocalPort()).build();
            try (Socket connection = node.accept(); client) {
                return new String(connection.getInputStream().readNBytes(32), UTF_8);
            }
        }
    }

    private HoldfastBuilder builder(String settings) {
        var beans = new StaticListableBeanFactory(Map.of("bundles", new DefaultSslBundleRegistry("locks", SslBundle.of(SslStoreBundle.NONE))));
        return ClientSettings.builder(environment(settings), beans.getBeanProvider(SslBundles.class));
    }

    /** The value "@" stands for the path of the token file. */
    private StandardEnvironment environment(String settings) {
        Map<String, Object> variables = new HashMap<>();
        Map<String, Object> properties = new HashMap<>();
        for (String setting : settings.isEmpty() ? new String[0] : settings.split(" ")) {
            String[] parts = setting.replace("@", files.resolve("token").toString()).split("=", 2);
            if (Character.isUpperCase(setting.charAt(0))) {
                variables.put(parts[0], parts[1]);
            } else {
                properties.put("holdfast." + parts[0], parts[1]);
            }
        }
        StandardEnvironment environment = ApplicationTestBase.environmentWith(variables);
        environment.getPropertySources().addLast(new MapPropertySource("file", properties));
        ConfigurationPropertySources.attach(environment);
        return environment;
    }

    private static Object field(HoldfastBuilder builder, String name) {
        return new DirectFieldAccessor(builder).getPropertyValue(name);
    }
}
