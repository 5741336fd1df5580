package holdfast.spring.boot;

import holdfast.testing.Cluster;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Timeout;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.StandardEnvironment;

/** Starts Spring Boot applications for a node that needs an auth token. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
abstract class ApplicationTestBase {
    static Cluster server;

    @EnableAutoConfiguration
    static class Plain {}

    @BeforeAll
    static void startServer() {
        server = Cluster.single("HOLDFAST_AUTH_TOKEN=" + Cluster.TOKEN);
    }

    @AfterAll
    static void stopServer() {
        if (server != null) {
            server.close();
        }
    }

    /** Starts an application whose environment variables lead to the node. */
    static ConfigurableApplicationContext start(Class<?> source, String... properties) {
        return start(source, Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN), properties);
    }

    /** The properties rank below the variables, as those in a file do. */
    static ConfigurableApplicationContext start(Class<?> source, Map<String, Object> variables, String... properties) {
        return builder(source, variables, properties).run();
    }

    static SpringApplicationBuilder builder(Class<?> source, Map<String, Object> variables, String... properties) {
        return new SpringApplicationBuilder(source).environment(environmentWith(variables)).properties(properties)
                .properties("spring.main.banner-mode=off", "logging.level.root=off")
                .properties("management.metrics.use-global-registry=false"); // which has the meters of applications without a registry
    }

    static StandardEnvironment environmentWith(Map<String, Object> variables) {
        return new StandardEnvironment() {
            @Override
            public Map<String, Object> getSystemEnvironment() {
                return variables;
            }
        };
    }
}
