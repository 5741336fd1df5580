import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import holdfast.junit.HoldfastTestConfiguration;
import holdfast.junit.TestServer;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;

/** Uses what release 0839d18 added to the test kit and the Spring Boot starter. */
public final class Kit {
    @EnableAutoConfiguration
    @Import(HoldfastTestConfiguration.class)
    static class Application {}

    public static void main(String[] args) throws Exception {
        try (ConfigurableApplicationContext context = SpringApplication.run(Application.class, "--holdfast.owner=shop")) {
            TestServer server = context.getBean(TestServer.class);
            Holdfast client = context.getBean(Holdfast.class);
            client.tryWithLock("job", grant -> assertEquals("shop", server.holders("job").get(0).owner())).get();
            assertTrue(client.tryWithLock("job", grant -> server.expire("job")).isLost());
        }
    }
}
