import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockLostException;
import holdfast.NotAcquiredException;
import holdfast.junit.HoldfastTestConfiguration;
import holdfast.junit.TestServer;
import holdfast.spring.boot.CurrentLock;
import holdfast.spring.boot.HoldfastLock;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;

/** Uses what release 95af27b added to the Spring Boot starter. */
public final class Kit {
    @EnableAutoConfiguration
    @Import({HoldfastTestConfiguration.class, Orders.class})
    static class Application {}

    public static class Orders {
        @HoldfastLock(key = "orders/#{#p0}", maxWait = "${orders.wait:0s}", lease = "1m", maxHold = "600000")
        public Grant update(long id, Runnable work) {
            work.run();
            return CurrentLock.grant();
        }
    }

    public static void main(String[] args) throws Exception {
        try (ConfigurableApplicationContext context = SpringApplication.run(Application.class)) {
            TestServer server = context.getBean(TestServer.class);
            Orders orders = context.getBean(Orders.class);
            Grant grant = orders.update(7, () -> assertEquals(1, server.holders("orders/7").size()));
            assertEquals("orders/7", grant.key());
            assertEquals(0, server.holders("orders/7").size());
            assertThrows(IllegalStateException.class, CurrentLock::grant);
            assertThrows(LockLostException.class, () -> orders.update(8, () -> server.expire("orders/8")));
            try (Grant other = context.getBean(Holdfast.class).acquire("orders/9")) {
                assertThrows(NotAcquiredException.class, () -> orders.update(9, () -> {}));
            }
        }
    }
}
