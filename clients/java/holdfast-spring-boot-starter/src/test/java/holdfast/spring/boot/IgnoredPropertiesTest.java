package holdfast.spring.boot;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.annotation.Bean;

/** The warning about properties that have no effect on the application's own client. */
class IgnoredPropertiesTest extends ApplicationTestBase {
    private static final String WARNINGS = "logging.level.holdfast.spring.boot.IgnoredProperties=warn";

    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class StartersClient {}

    static class OwnClient extends StartersClient {
        @Bean
        Holdfast holdfast() {
            return server.builder().build();
        }
    }

    static class WithoutTheStarter {
        @Bean
        Holdfast holdfast() {
            return server.builder().build();
        }
    }

    @Test
    void namesThePropertiesButNoValue() {
        String log = logOf(OwnClient.class, Map.of("HOLDFAST_SSL_ENABLED", "true"), "holdfast.addresses[0]=s3cret", "holdfast.authToken=s3cret",
                "holdfast.reconnect=${s3cret}", "spring.main.lazy-initialization=true");
        assertTrue(log.contains("WARN"), log);
        assertEquals(List.of("holdfast.addresses", "holdfast.auth-token", "holdfast.reconnect", "holdfast.ssl.enabled"), namesIn(log));
        assertFalse(log.contains("s3cret"), log);
        assertTrue(log.contains("unless the application reads them itself"), log);
    }

    @Test
    void knowsEveryPropertyOfTheClient() throws Exception {
        String metadata = Files.readString(Path.of("target/classes/META-INF/spring-configuration-metadata.json"));
        List<String> names = Pattern.compile("\"name\": \"(holdfast\\.[a-z.-]+)\"").matcher(metadata).results().map(match -> match.group(1))
                .filter(name -> !List.of("holdfast.ssl", "holdfast.key-prefix").contains(name)).sorted().toList();
        assertTrue(names.contains("holdfast.owner"), metadata);
        assertEquals(names, namesIn(logOf(OwnClient.class, Map.of(), names.stream().map(name -> name + "=1").toArray(String[]::new))));
    }

    @Test
    void isSilentAboutWhatHasAnEffect() {
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", "for fromEnv");
        assertEquals("", logOf(OwnClient.class, variables, "holdfast.key-prefix=shop/", "holdfast.own-property=1"));
        assertEquals("", logOf(StartersClient.class, variables, "holdfast.owner=shop"));
    }

    @Test
    void isSilentAboutWhatTheTestConfigurationSets() {
        assertEquals(List.of("holdfast.owner"),
                namesIn(logOf(TestConfigurationTest.OwnClientFromTheProperty.class, Map.of(), "holdfast.owner=shop")));
    }

    @Test
    void childContextWarnsOnlyOfAnOwnClient() {
        assertEquals("", logOfFamily(StartersClient.class, StartersClient.class));
        assertEquals(List.of("holdfast.addresses"), namesIn(logOfFamily(StartersClient.class, OwnClient.class)));
        assertEquals(List.of("holdfast.addresses"), namesIn(logOfFamily(OwnClient.class, StartersClient.class)));
        assertEquals(List.of("holdfast.addresses"), namesIn(logOfFamily(WithoutTheStarter.class, StartersClient.class)));
    }

    private static List<String> namesIn(String log) {
        return Pattern.compile("holdfast\\.[a-z.-]*[a-z]").matcher(log).results().map(match -> match.group()).sorted().toList();
    }

    private static String logOfFamily(Class<?> parent, Class<?> child) {
        String addresses = "holdfast.addresses=" + server.address(0);
        return logOf(() -> {
            try (var context = builder(parent, Map.of(), addresses, WARNINGS).run()) {
                builder(child, Map.of(), addresses, WARNINGS).parent(context).run().close();
            }
        });
    }

    private static String logOf(Class<?> source, Map<String, Object> variables, String... properties) {
        return logOf(() -> builder(source, variables, properties).properties(WARNINGS).run().close());
    }

    static String logOf(Runnable application) {
        PrintStream console = System.out;
        ByteArrayOutputStream log = new ByteArrayOutputStream();
        System.setOut(new PrintStream(log, true, UTF_8));
        try {
            application.run();
        } finally {
            System.setOut(console);
        }
        return log.toString(UTF_8).replaceAll("(?m)^.*( WARN ).*? : ", "$1"); // without the logger's name
    }
}
