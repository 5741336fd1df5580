package holdfast.spring.boot;

import static holdfast.spring.boot.IgnoredPropertiesTest.logOf;
import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.testing.Cluster;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.Map;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** A call inside a transaction gets a warning exactly if its write is still uncommitted at the release. It needs TransactionTest's database. */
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

    static class OtherManager extends Joining {
        @Override
        @Transactional(transactionManager = "other", propagation = Propagation.REQUIRES_NEW)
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
                Arguments.of(OnTheClass.class, Database.class, true),
                Arguments.of(Jakarta.class, Database.class, true),
                Arguments.of(Composed.class, Database.class, true),
                Arguments.of(Joining.class, Database.class, false),
                Arguments.of(Nested.class, Database.class, false),
                Arguments.of(OverridesItsClass.class, Database.class, false),
                Arguments.of(OtherManager.class, TwoManagers.class, false));
    }

    @ParameterizedTest
    @MethodSource("cases")
    void warnsUnlessTheWriteIsCommitted(Class<?> type, Class<?> configuration, boolean safe) {
        observer.execute("DROP TABLE IF EXISTS orders; CREATE TABLE orders (id bigint)");
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN);
        try (var application = builder(configuration, variables, "logging.level.holdfast=warn").sources(type).run()) {
            JdbcTemplate db = application.getBean(JdbcTemplate.class);
            String log = logOf(() -> new TransactionTemplate(application.getBean(PlatformTransactionManager.class)).executeWithoutResult(status -> {
                application.getBean(Work.class).work(() -> db.update("INSERT INTO orders VALUES (1)"));
                assertEquals(safe ? 1 : 0, observer.queryForObject("SELECT count(*) FROM orders", Integer.class));
            }));
            assertEquals(!safe, log.contains(".work: the caller's transaction"), log);
        }
    }
}
