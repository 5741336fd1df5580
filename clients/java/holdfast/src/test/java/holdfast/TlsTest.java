package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** TLS and mutual TLS, with keys from openssl. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class TlsTest {
    private static final String EC = "ec -pkeyopt ec_paramgen_curve:P-256";
    @TempDir
    private static Path files;
    private static Cluster named; // its certificate has only the name localhost
    private static Cluster mutual; // its certificate has only the address 127.0.0.1

    @BeforeAll
    static void start() {
        for (String ca : List.of("ca", "stranger")) {
            openssl("req -x509 -nodes -newkey " + EC + " -subj /CN=" + ca + " -keyout " + ca + ".key -out " + ca + ".pem");
        }
        issue("named", EC, "DNS:localhost");
        issue("mutual", EC, "IP:127.0.0.1");
        issue("ec", EC, "DNS:client");
        issue("rsa", "rsa:2048", "DNS:client");
        issue("ed25519", "ed25519", "DNS:client");
        openssl("ec -in ec.key -out sec1.key");
        openssl("rsa -traditional -in rsa.key -out pkcs1.key");
        openssl("pkcs8 -topk8 -in ec.key -passout pass:password -out encrypted.key");
        named = Cluster.single("HOLDFAST_TLS_CERT=" + file("named.pem"), "HOLDFAST_TLS_KEY=" + file("named.key"));
        mutual = Cluster.single("HOLDFAST_TLS_CERT=" + file("mutual.pem"), "HOLDFAST_TLS_KEY=" + file("mutual.key"),
                "HOLDFAST_TLS_CLIENT_CA=" + file("ca.pem"));
    }

    @AfterAll
    static void stop() {
        Stream.of(named, mutual).filter(Objects::nonNull).forEach(Cluster::close);
    }

    @ParameterizedTest
    @CsvSource({"ec.pem, ec.key", "ec.pem, sec1.key", "rsa.pem, rsa.key", "rsa.pem, pkcs1.key", "ed25519.pem, ed25519.key"})
    void readsEachKindOfKey(String certificate, String key) throws Exception {
        assertWorks(mutual.builder().fromEnv(Map.of("HOLDFAST_TLS_CA", file("ca.pem").toString(),
                "HOLDFAST_TLS_CERT", file(certificate).toString(), "HOLDFAST_TLS_KEY", file(key).toString())));
    }

    @Test
    void verifiesTheName() throws Exception {
        assertWorks(byName(named).tlsCa(file("ca.pem")));
        assertWorks(named.builder().tlsCa(file("ca.pem")).tlsServerName("localhost"));
        assertRefused("subject alternative", named.builder().tlsCa(file("ca.pem")));
        assertRefused("wrong.example", named.builder().tlsCa(file("ca.pem")).tlsServerName("wrong.example"));
        assertRefused("localhost", withCertificate(mutual.builder()).tlsServerName("localhost"));
        assertRefused("127.0.0.2", withCertificate(mutual.builder()).tlsServerName("127.0.0.2"));
    }

    @Test
    void verifiesTheNameWithTheProgramsContext() throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        try (InputStream in = Files.newInputStream(file("ca.pem"))) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(in));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        for (String protocol : List.of("TLSv1.2", "TLSv1.3")) {
            SSLContext context = SSLContext.getInstance(protocol);
            context.init(null, trust.getTrustManagers(), null);
            assertWorks(byName(named).tlsContext(context));
            assertRefused("subject alternative", named.builder().tlsContext(context));
        }
    }

    @Test
    void survivesAnUncheckedExceptionOfTheTrustManager() throws Exception {
        KeyStore empty = KeyStore.getInstance("PKCS12");
        empty.load(null, null);
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(empty);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        assertRefused("trustAnchors", byName(named).tlsContext(context));
    }

    @Test
    void explainsOtherFailures() {
        assertRefused("certification path", byName(named).tlsCa(file("stranger.pem")));
        assertRefused("no active node", mutual.builder().tlsCa(file("ca.pem")));
        assertRefused("TLS", named.builder());
    }

    @Test
    void refusesUnusableKeysAtOnce() {
        for (String key : List.of("encrypted.key", "stranger.key", "rsa.key", "ec.pem", "missing.key")) {
            HoldfastBuilder builder = mutual.builder().tlsClientCertificate(file("ec.pem"), file(key));
            String message = assertThrows(IllegalArgumentException.class, () -> builder.build().close(), key).getMessage();
            assertTrue(message.contains("key"), message);
        }
    }

    @Test
    void namesACertificateFileThatIsNoChain() throws Exception {
        Files.writeString(file("mixed.pem"), Files.readString(file("ec.pem")) + Files.readString(file("stranger.pem")));
        HoldfastBuilder builder = mutual.builder().tlsClientCertificate(file("mixed.pem"), file("ec.key"));
        assertTrue(assertThrows(IllegalArgumentException.class, () -> builder.build().close()).getMessage().startsWith("certificate:"));
    }

    @Test
    void readsRenewedFilesAtTheNextConnection() throws Exception {
        Path ca = copy("stranger.pem", "renewed-ca.pem");
        Path certificate = copy("stranger.pem", "renewed.pem");
        Path key = copy("stranger.key", "renewed.key");
        try (Holdfast client = mutual.builder().tlsCa(ca).tlsClientCertificate(certificate, key).build()) {
            assertThrows(NoActiveException.class, () -> client.acquire("key"));
            copy("ca.pem", "renewed-ca.pem");
            copy("ec.pem", "renewed.pem");
            copy("ec.key", "renewed.key");
            client.awaitReady(Duration.ofSeconds(20));
        }
    }

    @Test
    void keepsThePreviousFilesWhileARenewalIsIncomplete() throws Exception {
        Path certificate = copy("ec.pem", "partial.pem");
        HoldfastBuilder builder = mutual.builder().tlsCa(file("ca.pem")).tlsClientCertificate(certificate, file("ec.key"));
        try (Logs logs = new Logs(); Holdfast client = builder.patient(true).build()) {
            client.acquire("key").close();
            copy("rsa.pem", "partial.pem");
            mutual.killAll();
            mutual.restartAll();
            client.acquire("key").close();
            Cluster.await("the warning", () -> logs.text().contains("previous TLS files"));
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {3, 20, 100})
    void keepsThePreviousFilesWhileAChainIsTruncated(int issuerBytes) throws Exception {
        Path chain = copy("ec.pem", "chain.pem");
        PemFiles source = new PemFiles(null, new TextFile("certificate", chain), new TextFile("key", file("ec.key")));
        List<String> warnings = new ArrayList<>();
        SSLContext before = source.context(warnings::add);
        String leaf = Files.readString(chain);
        String issuer = Files.readString(file("ca.pem"));
        Files.writeString(chain, leaf + issuer.substring(0, issuerBytes));
        assertSame(before, source.context(warnings::add));
        Files.writeString(chain, leaf + issuer + "---\nrenewed daily\n");
        assertNotSame(before, source.context(warnings::add));
    }

    @Test
    void readsAPipeOnlyOnce() throws Exception {
        Cluster.run(new ProcessBuilder("mkfifo", file("pipe").toString()));
        ServerTestBase.inThread(() -> copy("ca.pem", "pipe"));
        assertWorks(byName(named).tlsCa(file("pipe")));
    }

    @Test
    void neverConnectsInPlainTextForLackOfAContext() {
        try (Cluster plain = Cluster.single()) {
            assertRefused("TLS context", plain.builder().tlsContextSupplier(() -> null));
        }
    }

    @Test
    void eachSettingAloneTurnsTlsOn() throws Exception {
        SSLContext context = SSLContext.getDefault();
        List<HoldfastBuilder> builders = new ArrayList<>(List.of(Holdfast.builder().tls(true), Holdfast.builder().tlsCa(file("ca.pem")),
                Holdfast.builder().tlsClientCertificate(file("ec.pem"), file("ec.key")), Holdfast.builder().tlsServerName("locks"),
                Holdfast.builder().tlsContext(context), Holdfast.builder().tlsContextSupplier(() -> context)));
        builders.forEach(builder -> builder.fromEnv(Map.of("HOLDFAST_TLS", "false")));
        Stream.of(Map.of("HOLDFAST_TLS", "true"), Map.of("HOLDFAST_TLS_CA", file("ca.pem").toString()),
                Map.of("HOLDFAST_TLS_SERVER_NAME", "locks"), Map.of("HOLDFAST_TLS_SERVER_NAME", "locks", "HOLDFAST_TLS", "false"),
                Map.of("HOLDFAST_TLS_CERT", file("ec.pem").toString(), "HOLDFAST_TLS_KEY", file("ec.key").toString()))
                .forEach(env -> builders.add(Holdfast.builder().fromEnv(env)));
        for (HoldfastBuilder builder : builders) {
            try (ScriptedNode plain = new ScriptedNode("n1", "127.0.0.1", 0, "");
                    Holdfast client = builder.addresses("127.0.0.1:" + plain.port()).build()) {
                Cluster.await("a dial", () -> plain.ended.get() > 0 || !client.status().active().isEmpty());
                assertEquals(0, plain.hellos.get(), "hellos in plain text with setting " + builders.indexOf(builder));
            }
        }
    }

    @Test
    void refusesSettingsThatItWouldIgnore() throws Exception {
        SSLContext context = SSLContext.getDefault();
        Map.of(named.builder().tls(false).tlsCa(file("ca.pem")), "is false",
                named.builder().tls(false).tlsClientCertificate(file("ec.pem"), file("ec.key")), "is false",
                named.builder().tls(false).tlsServerName("locks"), "is false",
                named.builder().tls(false).tlsContextSupplier(() -> context), "is false",
                named.builder().tlsContext(context).tlsCa(file("ca.pem")), "cannot be combined",
                named.builder().tlsContext(context).tlsClientCertificate(file("ec.pem"), file("ec.key")), "cannot be combined",
                named.builder().fromEnv(Map.of("HOLDFAST_TLS_CERT", file("ec.pem").toString())), "both or neither",
                named.builder().fromEnv(Map.of("HOLDFAST_TLS_KEY", file("ec.key").toString())), "both or neither").forEach((builder, reason) -> {
                    String message = assertThrows(IllegalArgumentException.class, () -> builder.build().close(), reason).getMessage();
                    assertTrue(message.contains(reason), message);
                });
    }

    @Test
    void asksTheSupplierForEachConnection() throws Exception {
        AtomicReference<SSLContext> context = new AtomicReference<>(SSLContext.getDefault());
        try (Holdfast client = named.builder().tlsContextSupplier(context::get).tlsServerName("localhost").build()) {
            assertThrows(NoActiveException.class, () -> client.acquire("key"));
            context.set(new PemFiles(new TextFile("ca", file("ca.pem")), null, null).context(warning -> { }));
            client.awaitReady(Duration.ofSeconds(20));
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 1, 2})
    void noticesTheRenewalOfEachFileAlone(int renewed) throws Exception {
        List<TextFile> pem = new ArrayList<>();
        for (String name : List.of("ca.pem", "ec.pem", "ec.key")) { // links, as in a mounted Kubernetes secret
            pem.add(new TextFile(name, Files.createSymbolicLink(file("link" + renewed + name), copy(name, renewed + name))));
        }
        PemFiles source = new PemFiles(pem.get(0), pem.get(1), pem.get(2));
        Path path = pem.get(renewed).path();
        String text = Files.readString(path);
        List<String> warnings = new ArrayList<>();
        for (int renewals = 1; renewals <= 2; renewals++) {
            SSLContext before = source.context(warnings::add);
            assertSame(before, source.context(warnings::add));
            Files.writeString(path, "incomplete");
            assertSame(before, source.context(warnings::add));
            assertSame(before, source.context(warnings::add));
            assertEquals(renewals, warnings.size());
            Files.writeString(path, "renewal " + renewals + "\n" + text);
            assertNotSame(before, source.context(warnings::add));
        }
        SSLContext last = source.context(warnings::add);
        Files.delete(path);
        assertSame(last, source.context(warnings::add));
    }

    @Test
    void carriesMoreThanItsBuffersHold() throws Exception {
        try (Holdfast client = withCertificate(mutual.builder()).build()) {
            LockOptions options = LockOptions.defaults().autoExtend().shared().value("v".repeat(256));
            String key = "k".repeat(1000);
            List<Grant> grants = Stream.generate(() -> client.acquireAsync(key, options)).limit(1000).toList()
                    .stream().map(CompletableFuture::join).toList();
            assertEquals(1000, client.holders(key).list().size());
            grants.stream().map(Grant::releaseAsync).toList().forEach(CompletableFuture::join);
        }
    }

    private static void assertWorks(HoldfastBuilder builder) throws InterruptedException {
        try (Holdfast client = builder.patient(true).build()) {
            client.acquire("key").close();
        }
    }

    private static void assertRefused(String reason, HoldfastBuilder builder) {
        try (Logs logs = new Logs(); Holdfast client = builder.build()) {
            String message = assertThrows(NoActiveException.class, () -> client.acquire("key").close()).getMessage();
            assertTrue(message.contains(reason), message + "\n" + logs.text());
        }
    }

    private static HoldfastBuilder byName(Cluster cluster) {
        return cluster.builder().addresses(cluster.address(0).replace("127.0.0.1", "localhost"));
    }

    private static HoldfastBuilder withCertificate(HoldfastBuilder builder) {
        return builder.tlsCa(file("ca.pem")).tlsClientCertificate(file("ec.pem"), file("ec.key"));
    }

    private static void issue(String name, String keyType, String subjectAltName) {
        openssl("req -x509 -nodes -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -newkey " + keyType + " -subj /CN=" + name
                + " -addext subjectAltName=" + subjectAltName + " -keyout " + name + ".key -out " + name + ".pem");
    }

    private static void openssl(String arguments) {
        Cluster.run(new ProcessBuilder(("openssl " + arguments).split(" ")).directory(files.toFile()));
    }

    private static Path copy(String from, String to) throws IOException {
        return Files.write(file(to), Files.readAllBytes(file(from)));
    }

    private static Path file(String name) {
        return files.resolve(name);
    }
}
