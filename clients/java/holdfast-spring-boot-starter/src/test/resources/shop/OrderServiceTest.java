package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import holdfast.junit.HoldfastTestConfiguration;
import holdfast.junit.TestServer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.jdbc.test.autoconfigure.JdbcTest;
import org.springframework.context.annotation.Import;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.jdbc.Sql;
import org.springframework.test.context.transaction.TestTransaction;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

@DirtiesContext // stops the test server
@JdbcTest
@Import({OrderService.class, HoldfastTestConfiguration.class})
class OrderServiceTest {
    @Autowired
    OrderService orders;

    @Autowired
    TestServer server;

    @BeforeEach
    void ship() {
        orders.ship(1, () -> assertEquals(1, server.holders("orders/1").size()));
    }

    @Test
    @Sql(statements = "SELECT 1")
    void testsTransactionDoesNotCount() {
        ship();
        TestTransaction.end();
        TestTransaction.start();
        ship();
    }

    @Test
    void callerThatJoinsTheTestsTransactionDoesNotCount(@Autowired PlatformTransactionManager manager) {
        new TransactionTemplate(manager).executeWithoutResult(status -> ship());
    }

    @Test
    void applicationsTransactionCounts(@Autowired PlatformTransactionManager manager) {
        new TransactionTemplate(manager, new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_REQUIRES_NEW))
                .executeWithoutResult(status -> assertThrows(IllegalStateException.class, this::ship));
        ship();
    }
}
