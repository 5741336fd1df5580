package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.junit.HoldfastTestConfiguration;
import holdfast.junit.TestServer;
import holdfast.spring.boot.HoldfastAutoConfiguration;
import holdfast.spring.boot.HoldfastLockAutoConfiguration;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.test.autoconfigure.jdbc.JdbcTest;
import org.springframework.context.annotation.Import;
import org.springframework.test.annotation.DirtiesContext;

@DirtiesContext // stops the test server
@JdbcTest
@Import({OrderService.class, HoldfastTestConfiguration.class})
@ImportAutoConfiguration({HoldfastAutoConfiguration.class, HoldfastLockAutoConfiguration.class})
class OrderServiceTest {
    @Test
    void holdsTheKey(@Autowired OrderService orders, @Autowired TestServer server) {
        orders.ship(1, () -> assertEquals(1, server.holders("orders/1").size()));
    }
}
