package holdfast.spring.boot;

import static holdfast.spring.boot.IgnoredPropertiesTest.logOf;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.LongFunction;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Scope;
import org.springframework.context.annotation.ScopedProxyMode;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** When an application is warned of its keys, and that they lock the same in spite of it. */
class LockWarningTest extends ApplicationTestBase {
    static class Constant implements LongFunction<String> {
        @Override
        @HoldfastLock(key = "${folder}/{id}")
        public String apply(long id) {
            return CurrentLock.grant().key();
        }
    }

    @Scope(value = "prototype", proxyMode = ScopedProxyMode.TARGET_CLASS)
    static class Scoped extends Constant {}

    @Import(Constant.class)
    static class One extends LockStartTest.Small {}

    @Import({Constant.class, Scoped.class})
    static class Two extends LockStartTest.Small {}

    static class Hidden extends LockStartTest.Small {
        @Bean
        @Lazy
        LongFunction<String> hidden() {
            return new Constant();
        }
    }

    static class Orders {
        @HoldfastLock(key = "orders/#{#ids}")
        public String ship(Object ids) {
            return CurrentLock.grant().key();
        }

        @HoldfastLock(key = "#{'orders/' + #ids}")
        public String pack(Object ids) {
            return CurrentLock.grant().key();
        }

        @HoldfastLock(key = "{orders}/#{@names.apply(#a0.size())}")
        public String count(List<Long> ids) {
            return CurrentLock.grant().key();
        }
    }

    @Import(Orders.class)
    static class Shop extends LockStartTest.Small {
        /** The bean that the key needs is not even defined when Orders is created. */
        @Bean
        String registersNames(Orders orders, ConfigurableListableBeanFactory beans) {
            beans.registerSingleton("names", (LongFunction<String>) count -> "n" + count);
            return "";
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void constantKeyWarnsAtTheStart(boolean lazy) {
        assertWarns(run(One.class, application -> {}, "spring.main.lazy-initialization=" + lazy), "Constant.apply: key: {id}", "write #{#id}");
    }

    @ParameterizedTest
    @ValueSource(classes = {Two.class, Hidden.class})
    void constantKeyWarnsOnceAndStays(Class<?> source) {
        assertWarns(run(source, application -> application.getBeansOfType(LongFunction.class).values().forEach(bean -> {
            assertEquals("orders/{id}", bean.apply(1));
            assertEquals("orders/{id}", bean.apply(2));
        })), ".apply: key: {id}", "write #{#id}");
    }

    @Test
    void collectionWarnsOnceForEachMethodAndStaysOneKey() {
        run(Shop.class, application -> {
            Orders orders = application.getBean(Orders.class);
            assertWarns(logOf(() -> assertEquals("orders/[1, 2]", orders.ship(List.of(1, 2)))), "Orders.ship: key: #ids", "acquireAll");
            assertEquals("", logOf(() -> assertEquals("orders/{1=2}", orders.ship(Map.of(1, 2)))));
            assertWarns(logOf(() -> assertEquals("orders/1", orders.pack(Set.of(1)))), "Orders.pack: key: #ids", "acquireAll");
        });
    }

    @Test
    void collectionWarningDoesNotHideTheTransactionWarning() {
        run(Shop.class, application -> {
            Orders orders = application.getBean(Orders.class);
            assertWarns(logOf(() -> orders.ship(List.of(1, 2))), "Orders.ship: key: #ids", "acquireAll");
            TransactionSynchronizationManager.setActualTransactionActive(true);
            try {
                assertWarns(logOf(() -> orders.ship(List.of(1, 2))), "Orders.ship: the caller's transaction", "take the lock outside");
            } finally {
                TransactionSynchronizationManager.setActualTransactionActive(false);
            }
        });
    }

    @Test
    void keyCanUseABeanOfTheParentContext() {
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN);
        try (var parent = new GenericApplicationContext()) {
            parent.getBeanFactory().registerSingleton("names", (LongFunction<String>) count -> "n" + count);
            parent.refresh();
            assertEquals("", logOf(() -> {
                var child = builder(LockStartTest.Small.class, variables, "logging.level.holdfast=warn").sources(Orders.class).parent(parent);
                try (var application = child.run()) {
                    assertEquals("{orders}/n1", application.getBean(Orders.class).count(List.of(1L)));
                }
            }));
        }
    }

    @Test
    void correctApplicationHasNoWarning() {
        assertEquals("", run(Shop.class, application -> {
            Orders orders = application.getBean(Orders.class);
            assertEquals("orders/1", orders.ship(Optional.of(1)));
            assertEquals("{orders}/n2", orders.count(List.of(1L, 2L)));
        }));
    }

    private static String run(Class<?> source, Consumer<ConfigurableApplicationContext> work, String... properties) {
        String[] all = Stream.concat(Stream.of(properties), Stream.of("folder=orders", "logging.level.holdfast=warn")).toArray(String[]::new);
        return logOf(() -> {
            try (var application = start(source, all)) {
                work.accept(application);
            }
        });
    }

    private static void assertWarns(String log, String subject, String advice) {
        assertEquals(1, log.lines().count(), log);
        assertTrue(log.startsWith(" WARN ") && log.contains(subject) && log.contains(advice), log);
    }
}
