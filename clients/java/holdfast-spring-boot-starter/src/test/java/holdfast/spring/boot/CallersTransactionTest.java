package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.testing.Cluster;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A call inside a transaction commits its write before the release, or is refused. It needs TransactionTest's database. */
@EnabledIfSystemProperty(named = "test.postgres", matches = ".+")
class CallersTransactionTest extends ApplicationTestBase {
    private final JdbcTemplate observer = new JdbcTemplate(new Database().dataSource());

    interface Work {
        void work(Runnable write);
    }

    static class Joining implements Work {
        @Override
        @HoldfastLock(key = "k")
        @Transactional
        public void work(Runnable write) {
            write.run();
        }
    }

    static class Separate extends Joining {
        @Override
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void work(Runnable write) {
            write.run();
        }
    }

    static class Nested extends Joining {
        @Override
        @Transactional(propagation = Propagation.NESTED)
        public void work(Runnable write) {
            write.run();
        }
    }

    static class Suspending extends Joining {
        @Override
        @Transactional(propagation = Propagation.NOT_SUPPORTED)
        public void work(Runnable write) {
            write.run();
        }
    }

    @Transactional(propagation = Propagation.REQUIRES_NEW)
    static class OverridesItsClass extends Joining {
        @Override
        @Transactional
        public void work(Runnable write) {
            write.run();
        }
    }

    @Transactional(propagation = Propagation.REQUIRES_NEW)
    static class OnTheClass implements Work {
        @Override
        @HoldfastLock(key = "k")
        public void work(Runnable write) {
            write.run();
        }
    }

    static class Jakarta implements Work {
        @Override
        @HoldfastLock(key = "k")
        @jakarta.transaction.Transactional(jakarta.transaction.Transactional.TxType.REQUIRES_NEW)
        public void work(Runnable write) {
            write.run();
        }
    }

    @Retention(RetentionPolicy.RUNTIME)
    @HoldfastLock(key = "k")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    @interface LockedTransaction {}

    static class Composed implements Work {
        @Override
        @LockedTransaction
        public void work(Runnable write) {
            write.run();
        }
    }

    static class Database extends Plain {
        @Bean
        DataSource dataSource() {
            return new DriverManagerDataSource(System.getProperty("test.postgres"));
        }
    }

    @EnableTransactionManagement(order = 0)
    static class Ordered extends Database {}

    static class TwoManagers extends Database {
        @Bean
        @Primary
        PlatformTransactionManager usual(DataSource dataSource) {
            return new DataSourceTransactionManager(dataSource);
        }

        @Bean
        PlatformTransactionManager other() {
            return new DataSourceTransactionManager(dataSource());
        }
    }

    static Stream<Arguments> cases() {
        return Stream.of(
                Arguments.of(Separate.class, Database.class, true),
                Arguments.of(Separate.class, Ordered.class, true),
                Arguments.of(Suspending.class, Database.class, true),
                Arguments.of(Separate.class, TwoManagers.class, true),
                Arguments.of(Suspending.class, TwoManagers.class, true),
                Arguments.of(OnTheClass.class, Database.class, true),
                Arguments.of(Jakarta.class, Database.class, true),
                Arguments.of(Composed.class, Database.class, true),
                Arguments.of(Joining.class, Database.class, false),
                Arguments.of(Nested.class, Database.class, false),
                Arguments.of(OverridesItsClass.class, Database.class, false),
                Arguments.of(Joining.class, TwoManagers.class, false));
    }

    @BeforeEach
    void createTable() {
        observer.execute("DROP TABLE IF EXISTS orders; CREATE TABLE orders (id bigint)");
    }

    @ParameterizedTest
    @MethodSource("cases")
    void commitsOrIsRefused(Class<?> type, Class<?> configuration, boolean accepted) {
        try (var application = startWith(type, configuration)) {
            new TransactionTemplate(application.getBean(PlatformTransactionManager.class)).executeWithoutResult(status -> {
                if (accepted) {
                    assertEquals(1, insert(application));
                } else {
                    var error = assertThrows(IllegalStateException.class, () -> application.getBean(Work.class).work(() -> fail("it has run")));
                    assertTrue(error.getMessage().contains(".work: it is called inside an open transaction"), error.getMessage());
                }
            });
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {Joining.class, Separate.class})
    void callAfterTheEndOfATransactionCommitsUnderItsLock(Class<?> type) {
        try (var application = startWith(type, Database.class)) {
            List<Integer> counts = new ArrayList<>(); // Spring swallows what a callback throws
            TransactionSynchronization callbacks = new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    counts.add(insert(application));
                }

                @Override
                public void afterCompletion(int status) {
                    counts.add(insert(application));
                    counts.add(insert(application));
                }
            };
            for (boolean rollback : List.of(false, true)) {
                application.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                    TransactionSynchronizationManager.registerSynchronization(callbacks);
                    if (rollback) {
                        status.setRollbackOnly();
                    }
                });
            }
            assertEquals(List.of(1, 2, 3, 4, 5), counts);
        }
    }

    /** Returns how many rows the next holder sees. */
    private int insert(ConfigurableApplicationContext application) {
        application.getBean(Work.class).work(() -> application.getBean(JdbcTemplate.class).update("INSERT INTO orders VALUES (1)"));
        return observer.queryForObject("SELECT count(*) FROM orders", Integer.class);
    }

    private static ConfigurableApplicationContext startWith(Class<?> type, Class<?> configuration) {
        return builder(configuration, Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN)).sources(type).run();
    }
}
