package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import holdfast.NoActiveException;
import holdfast.testing.Cluster;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundleRegistry;
import org.springframework.boot.ssl.SslBundles;

/** The properties, and their fallback to the environment variables. */
class PropertiesTest extends ApplicationTestBase {
    private static final Duration LIMIT = Duration.ofSeconds(20);

    @ImportAutoConfiguration({HoldfastAutoConfiguration.class, SslAutoConfiguration.class})
    static class ClientOnly {}

    @TempDir
    private Path files;

    @Test
    void propertiesOverrideTheVariables() throws Exception {
        Path tokenFile = Files.writeString(files.resolve("token"), Cluster.TOKEN);
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", "not:valid", "HOLDFAST_AUTH_TOKEN", "wrong",
                "HOLDFAST_AUTH_TOKEN_FILE", "missing", "HOLDFAST_TLS", "true", "HOLDFAST_SERVICE_PORT", "7620");
        for (String token : List.of("holdfast.auth-token=" + Cluster.TOKEN, "holdfast.auth-token-file=" + tokenFile)) {
            try (var application = start(ClientOnly.class, variables, token, "holdfast.addresses=" + server.address(0),
                    "holdfast.ssl.enabled=false", "holdfast.owner=shop")) {
                Holdfast client = application.getBean(Holdfast.class);
                client.withLock("key", grant -> assertEquals("shop", client.holders("key").list().get(0).owner()));
                assertFalse(PropertyBinder.bind(application.getEnvironment()).toString().contains(Cluster.TOKEN));
            }
        }
    }

    @Test
    void listOfAddressesCanBeOverridden() throws Exception {
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRESSES", server.address(0), "HOLDFAST_AUTHTOKEN", Cluster.TOKEN);
        try (var application = start(ClientOnly.class, variables, "holdfast.addresses[0]=not:valid", "holdfast.addresses[1]=not:valid")) {
            application.getBean(Holdfast.class).awaitReady(LIMIT);
        }
    }

    @Test
    void ignoresVariablesThatAreNotItsOwn() throws Exception {
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN,
                "HOLDFAST", "/usr/bin/holdfast", "HOLDFAST_KEY", "job", "HOLDFAST_PORT", "tcp://" + server.address(0));
        try (var application = start(ClientOnly.class, variables)) {
            application.getBean(Holdfast.class).awaitReady(LIMIT);
        }
    }

    @ParameterizedTest
    @CsvSource({
        "holdfast.auth-tokn=s3cret, holdfast.auth-tokn: unknown property",
        "holdfast.auth-tokn=s3cret spring.main.lazy-initialization=true, holdfast.auth-tokn: unknown property",
        "holdfast.addresses=, holdfast.addresses",
        "holdfast.addresses=user:s3cret@localhost, holdfast.addresses",
        "holdfast.auth-token-file=s3cret, holdfast.auth-token-file",
        "holdfast.auth-token=s3cret holdfast.auth-token-file=token, both are set",
        "holdfast.reconnect=0, holdfast.reconnect",
        "holdfast.ping-timeout=soon, holdfast.ping-timeout",
        "holdfast.ssl=true, holdfast.ssl",
        "holdfast.ssl.enable=true, holdfast.ssl.enable: unknown property",
        "holdfast.ssl.bundle=b spring.ssl.bundle.pem.b.options.ciphers=TLS_AES_128_GCM_SHA256, ciphers",
        "holdfast.ssl.enabled=, or an empty value",
        "holdfast.ssl.bundle=missing, holdfast.ssl.bundle",
        "holdfast.ssl.bundle=b spring.ssl.bundle.pem.b.options.enabled-protocols=TLSv1.3, enabled-protocols"})
    void namesABadPropertyButNoSecret(String properties, String expected) {
        Exception error = assertThrows(Exception.class, () -> start(ClientOnly.class, properties.split(" ")).close());
        assertTrue(error.getMessage().contains(expected), error.getMessage());
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            assertFalse(cause.toString().contains("s3cret"), cause.toString());
        }
    }

    @Test
    void followsARenewedSslBundle() throws Exception {
        String right = issue("right");
        String wrong = issue("wrong");
        String bundle = "spring.ssl.bundle.pem.";
        try (Cluster node = Cluster.single("HOLDFAST_TLS_CERT=" + right, "HOLDFAST_TLS_KEY=" + right + ".key", "HOLDFAST_TLS_CLIENT_CA=" + right);
                var application = start(ClientOnly.class, Map.of(), "holdfast.addresses=" + node.address(0), "holdfast.ssl.bundle=locks",
                        "holdfast.ssl.server-name=locks.test", bundle + "locks.truststore.certificate=" + wrong,
                        bundle + "renewed.truststore.certificate=" + right, bundle + "renewed.keystore.certificate=" + right,
                        bundle + "renewed.keystore.private-key=" + right + ".key")) {
            Holdfast client = application.getBean(Holdfast.class);
            assertThrows(NoActiveException.class, () -> client.acquire("key"));
            SslBundle renewed = application.getBean(SslBundles.class).getBundle("renewed");
            application.getBean(SslBundleRegistry.class).updateBundle("locks", renewed);
            client.awaitReady(LIMIT);
        }
    }

    @Test
    void hasMetadataForIdes() throws Exception {
        String metadata = Files.readString(Path.of("target/classes/META-INF/spring-configuration-metadata.json"));
        for (String part : List.of("holdfast.addresses", "holdfast.ssl.bundle", "Name of the SSL bundle", "management.health.holdfast")) {
            assertTrue(metadata.contains(part), part);
        }
    }

    /** Returns the path of a new self-signed certificate. Its key has the suffix ".key". */
    private String issue(String name) {
        String command = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -addext subjectAltName=DNS:locks.test"
                + " -subj /CN=" + name + " -out " + name + " -keyout " + name + ".key";
        Cluster.run(new ProcessBuilder(command.split(" ")).directory(files.toFile()));
        return files.resolve(name).toString();
    }
}
