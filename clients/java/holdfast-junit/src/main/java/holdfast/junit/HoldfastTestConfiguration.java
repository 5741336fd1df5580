package holdfast.junit;

import java.util.Map;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/**
 * Makes the application of a {@code @SpringBootTest} take its locks on a {@link TestServer}. Put
 * {@code @Import(HoldfastTestConfiguration.class)} on the test class in place of {@link HoldfastExtension}, and inject the server
 * with {@code @Autowired}. The server lasts as long as the context, so the classes that share a cached context share its locks too.
 *
 * <p>It overrides the starter's addresses, auth token and TLS. If the application builds its own client, that must use the property
 * {@code holdfast.addresses}, or the context fails to start.
 *
 * <p>In a test slice such as {@code @DataJpaTest}, it also adds the starter's client, its adapters and {@code @HoldfastLock}.
 * A test's own transaction does not count as a caller's. Stub a {@code @MockitoSpyBean} through
 * {@code AopTestUtils.getUltimateTargetObject}, or the stubbing takes its lock.
 */
@ImportAutoConfiguration // the starter lists the classes, in a file under META-INF/spring with this class's name
public final class HoldfastTestConfiguration {
    HoldfastTestConfiguration() {}

    @Bean("holdfast.junit.testServer")
    static TestServer holdfastTestServer() {
        return TestServer.start();
    }

    /** A DynamicPropertyRegistrar would be too late for a client that an advisor or a servlet filter needs. */
    @Bean("holdfast.junit.testProperties")
    static BeanFactoryPostProcessor holdfastTestProperties(TestServer holdfastTestServer, ConfigurableEnvironment environment) {
        Map<String, Object> properties = Map.of(
                "holdfast.addresses", holdfastTestServer.address(),
                "holdfast.auth-token", "test", // the server accepts any, and an empty one would fall back to the variables
                "holdfast.auth-token-file", "",
                "holdfast.ssl.enabled", false);
        return beans -> environment.getPropertySources().addFirst(new MapPropertySource("holdfastTestServer", properties));
    }

    @Bean("holdfast.junit.applicationClients")
    static ApplicationClients holdfastTestClients(TestServer holdfastTestServer) {
        return new ApplicationClients(holdfastTestServer);
    }
}
