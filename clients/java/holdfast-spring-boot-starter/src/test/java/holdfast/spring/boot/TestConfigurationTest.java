package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.junit.HoldfastTestConfiguration;
import holdfast.junit.TestServer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/** The test server of holdfast-junit in a Spring Boot application. */
class TestConfigurationTest extends ApplicationTestBase {
    private static final Set<TestServer> SHARED = ConcurrentHashMap.newKeySet();

    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class Application {}

    @Import(HoldfastTestConfiguration.class)
    static class Tested extends Application {}

    @Import(HoldfastTestConfiguration.class)
    static class EarlyClient extends MetricsBindingTest.WithAdvisor {}

    static class OwnClientFromTheProperty extends Tested {
        @Bean
        Holdfast ownClient(@Value("${holdfast.addresses}") String address) {
            return Holdfast.builder().addresses(address).build();
        }
    }

    @Import(HoldfastTestConfiguration.class)
    static class OwnClientOfOtherNodes extends MetricsBindingTest.OwnClient {}

    @SpringBootTest(classes = Application.class,
            properties = {"holdfast.addresses=not:valid", "logging.level.root=off", "spring.main.banner-mode=off"})
    @Import(HoldfastTestConfiguration.class)
    abstract static class SharesTheContext {
        @Test
        void locksOnTheTestServer(@Autowired Holdfast client, @Autowired TestServer testServer) throws Exception {
            client.withLock("order", grant -> assertEquals(1, testServer.holders("order").size()));
            SHARED.add(testServer);
            assertEquals(1, SHARED.size());
        }
    }

    @Nested
    class FirstClass extends SharesTheContext {}

    @Nested
    class SecondClass extends SharesTheContext {}

    @ParameterizedTest
    @ValueSource(classes = {Tested.class, EarlyClient.class, OwnClientFromTheProperty.class})
    void overridesTheSettingsForProduction(Class<?> source) throws Exception {
        Map<String, Object> variables =
                Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN_FILE", "missing", "HOLDFAST_TLS_CA", "missing");
        try (var application = start(source, variables, "holdfast.addresses[0]=" + server.address(0), "holdfast.addresses[1]=not:valid",
                "holdfast.auth-token-file=missing", "holdfast.ssl.bundle=missing")) {
            TestServer testServer = application.getBean(TestServer.class);
            application.getBean(Holdfast.class).withLock("order", grant -> assertEquals(1, testServer.holders("order").size()));
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {Tested.class, OwnClientFromTheProperty.class})
    void internalBeansTakeNoNameThatAnApplicationMayUse(Class<?> source) {
        try (var application = start(source)) {
            assertEquals(List.of(), Stream.of(application.getBeanDefinitionNames())
                    .filter(name -> name.matches("holdfast(?!Metrics$|LockProvider$|LockRegistry$)\\w+")).toList());
        }
    }

    @Test
    void refusesAClientOfOtherNodes() {
        Exception error = assertThrows(Exception.class, () -> start(OwnClientOfOtherNodes.class).close());
        assertTrue(error.getMessage().contains("the bean \"ownClient\" does not use the test server"), error.getMessage());
    }

    @Test
    void endOutageWaitsForTheApplicationsClient() throws Exception {
        try (var application = start(Tested.class)) {
            Holdfast client = application.getBean(Holdfast.class);
            TestServer testServer = application.getBean(TestServer.class);
            client.awaitReady(Duration.ofSeconds(30));
            testServer.startOutage();
            await("the outage", () -> client.status().active().isEmpty());
            testServer.endOutage();
            assertFalse(client.status().active().isEmpty());
        }
    }

    @Test
    void contextClosesAtOnceWhateverATestHasLeft() throws Exception {
        var application = start(Tested.class, "holdfast.release-retry=1m");
        Holdfast client = application.getBean(Holdfast.class);
        TestServer testServer = application.getBean(TestServer.class);
        client.acquire("left", LockOptions.defaults().lease(Duration.ofMinutes(5)).delayClose());
        Grant released = client.acquire("released");
        testServer.startOutage();
        released.releaseAsync();
        assertTimeout(Duration.ofSeconds(20), application::close); // a client's own close waits 30 s
        assertEquals("the test server has stopped", assertThrows(IllegalStateException.class, () -> testServer.holders("left")).getMessage());
    }
}
