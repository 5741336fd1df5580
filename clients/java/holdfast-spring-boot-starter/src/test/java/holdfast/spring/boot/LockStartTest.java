package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.Holdfast;
import holdfast.testing.Cluster;
import jakarta.annotation.PostConstruct;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.SubmissionPublisher;
import java.util.stream.Stream;
import kotlin.coroutines.Continuation;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.support.BeanDefinitionBuilder;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.aop.AopAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Scope;
import org.springframework.context.support.PropertySourcesPlaceholderConfigurer;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.Ordered;
import org.springframework.messaging.handler.annotation.MessageMapping;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import reactor.core.publisher.Mono;

/** Which annotated beans an application starts with. */
class LockStartTest extends ApplicationTestBase {
    static class Private {
        @HoldfastLock(key = "k")
        private void work() {}
    }

    static class Static {
        @HoldfastLock(key = "k")
        static void work() {}
    }

    static class Final {
        @HoldfastLock(key = "k")
        final void work() {}
    }

    static final class FinalClass {
        @HoldfastLock(key = "k")
        void work() {}
    }

    static class EmptyKey {
        @HoldfastLock(key = " ")
        void work(String id) {}
    }

    static class Unclosed {
        @HoldfastLock(key = "#{#id")
        void work(String id) {}
    }

    static class Control {
        @HoldfastLock(key = "a\n#{#id}")
        void work(String id) {}
    }

    static class NoBraces {
        @HoldfastLock(key = "'orders/' + #id")
        void work(String id) {}
    }

    static class Route {
        @HoldfastLock(key = "${folder:orders}/{id}")
        void work(String id) {}
    }

    static class Varargs {
        @HoldfastLock(key = "orders/#{#ids}")
        void work(long... ids) {}
    }

    @Retention(RetentionPolicy.RUNTIME)
    @HoldfastLock(key = "k")
    @interface Exclusive {}

    static class TwoLocks {
        @Exclusive
        @HoldfastLock(key = "other")
        void work() {}
    }

    @Exclusive
    static class OnTheClass {}

    static class Placeholder {
        @HoldfastLock(key = "${missing}")
        void work(String id) {}
    }

    static class Wait {
        @HoldfastLock(key = "k", maxWait = "soon")
        void work(String id) {}
    }

    static class NegativeWait {
        @HoldfastLock(key = "k", maxWait = "-1s")
        void work(String id) {}
    }

    static class Lease {
        @HoldfastLock(key = "k", lease = "0s")
        void work(String id) {}
    }

    static class MaxHold {
        @HoldfastLock(key = "k", maxHold = "0s")
        void work(String id) {}
    }

    static class Suspending {
        @HoldfastLock(key = "k")
        void work(Continuation<String> rest) {}
    }

    static class Returning<T> {
        @HoldfastLock(key = "k")
        T work() {
            return null;
        }
    }

    static class Reactor extends Returning<Mono<String>> {}

    static class Publishing extends Returning<SubmissionPublisher<String>> {}

    static class Deferred extends Returning<Future<String>> {}

    static class Staged extends Returning<CompletionStage<String>> {}

    abstract static class Task implements Callable<String> {}

    abstract static class SubTask extends Task {}

    static class Calling extends Returning<SubTask> {}

    static class Seeding {
        @PostConstruct
        @HoldfastLock(key = "k")
        void work() {}
    }

    static class Disposing implements DisposableBean {
        @Override
        @HoldfastLock(key = "k")
        public void destroy() {}
    }

    static class Closing implements AutoCloseable {
        @Override
        @HoldfastLock(key = "k")
        public void close() {}
    }

    static class Migration {
        @HoldfastLock(key = "k")
        void work() {
            fail("it has run");
        }
    }

    static class InitMethod {
        @Bean(initMethod = "work")
        Migration migration() {
            return new Migration();
        }
    }

    static class PrototypeClient {
        @Bean
        @Scope("prototype")
        Holdfast client() {
            return server.builder().build();
        }
    }

    static class Circular extends Implementation {
        @Autowired
        Circular self;
    }

    static class CircularJob extends Circular {
        @Scheduled(fixedDelay = 1000)
        @HoldfastLock(key = "k")
        void work() {}
    }

    static class CircularListener extends Circular {
        @MessageMapping
        @HoldfastLock(key = "k")
        void work() {}
    }

    /** Without a type argument, Spring must create it to learn its type. */
    @SuppressWarnings("rawtypes")
    record UrlFactory(String getObject) implements FactoryBean {
        @Override
        public Class<?> getObjectType() {
            return String.class;
        }
    }

    @Async
    static class AsyncClass extends Deferred {}

    interface Handler<T> {
        @HoldfastLock(key = "handlers/#{#id}")
        String work(T id);
    }

    static class Implementation implements Handler<String> {
        @Override
        public String work(String renamed) {
            return CurrentLock.grant().key();
        }
    }

    static class Overriding extends Implementation {
        @Override
        @HoldfastLock(key = "overrides/#{#name}")
        public String work(String name) {
            return super.work(name);
        }
    }

    static class OutsideItsInterface extends Returning<String> implements Runnable {
        @Override
        public void run() {}
    }

    static class EarlyUser {
        @Bean
        static BeanFactoryPostProcessor user(Implementation early) {
            return beans -> {};
        }
    }

    record LateUser(Implementation handler, List<String> keys) implements DisposableBean {
        @Override
        public void destroy() {
            keys.add(handler.work("late"));
        }
    }

    @EnableTransactionManagement(order = Ordered.HIGHEST_PRECEDENCE)
    static class TransactionFirst {}

    @ImportAutoConfiguration({HoldfastAutoConfiguration.class, HoldfastLockAutoConfiguration.class, AopAutoConfiguration.class})
    static class Small {}

    static Stream<Arguments> invalid() {
        return Stream.of(
                Arguments.of(Private.class, "private or static"),
                Arguments.of(Static.class, "private or static"),
                Arguments.of(Final.class, "final"),
                Arguments.of(FinalClass.class, "final"),
                Arguments.of(EmptyKey.class, "key: must not be empty"),
                Arguments.of(Unclosed.class, "key: "),
                Arguments.of(Control.class, "control characters"),
                Arguments.of(NoBraces.class, "key: #id is plain text"),
                Arguments.of(Route.class, "key: {id} is plain text"),
                Arguments.of(Varargs.class, "acquireAll"),
                Arguments.of(TwoLocks.class, "more than one lock"),
                Arguments.of(Placeholder.class, "missing"),
                Arguments.of(Wait.class, "maxWait: "),
                Arguments.of(NegativeWait.class, "maxWait: "),
                Arguments.of(Lease.class, "lease: "),
                Arguments.of(MaxHold.class, "maxHold: "),
                Arguments.of(Suspending.class, "suspend"),
                Arguments.of(Seeding.class, "init or destroy method"),
                Arguments.of(Calling.class, "reactive or deferred"),
                Arguments.of(Reactor.class, "reactive"),
                Arguments.of(Publishing.class, "reactive"),
                Arguments.of(Deferred.class, "without @Async"),
                Arguments.of(Staged.class, "without @Async"));
    }

    @ParameterizedTest
    @MethodSource("invalid")
    void invalidMethodFailsTheStart(Class<?> type, String reason) {
        assertFails(type, reason, with(type));
        assertFails(type, reason, with(type).lazyInitialization(true));
    }

    @Test
    void unsuitableContextFailsTheStart() {
        assertFails(OutsideItsInterface.class, "in no interface", with(OutsideItsInterface.class).properties("spring.aop.auto=false"));
        assertFails(Implementation.class, "too early", with(Implementation.class, EarlyUser.class));
        assertFails(Implementation.class, "primary Holdfast bean", with(Implementation.class, BeansTest.TwoClients.class));
        assertFails(Implementation.class, "HIGHEST_PRECEDENCE", with(Implementation.class, TransactionFirst.class));
    }

    @Test
    void lifecycleMethodFailsTheStart() {
        assertFails(Migration.class, "init or destroy method", with(InitMethod.class));
        for (Class<?> type : List.of(Disposing.class, Closing.class)) {
            String message = assertThrows(RuntimeException.class, with(type)::run).getMessage();
            assertTrue(message.contains("init or destroy method"), message);
        }
    }

    @Test
    void composedAnnotationOnAClassFailsTheStart() {
        String message = NestedExceptionUtils.getMostSpecificCause(assertThrows(RuntimeException.class, with(OnTheClass.class)::run)).getMessage();
        assertTrue(message.contains("OnTheClass: it locks nothing on a class"), message);
    }

    @Test
    void allCallsShareOneClient() {
        try (var application = with(PrototypeClient.class).run(); Holdfast first = application.getBean(LockAdvisor.class).client()) {
            assertSame(first, application.getBean(LockAdvisor.class).client());
        }
    }

    @Test
    void circularReferenceFailsOnlyAJobOrListener() {
        assertFails(CircularJob.class, "circular reference", with(CircularJob.class).allowCircularReferences(true));
        assertFails(CircularListener.class, "circular reference", with(CircularListener.class).allowCircularReferences(true));
        try (var application = with(Circular.class).allowCircularReferences(true).run()) {
            assertEquals("handlers/1", application.getBean(Circular.class).work("1"));
        }
    }

    @Test
    void createsNoFactoryBeanBeforeItsPlaceholdersAreResolved() {
        var factory = BeanDefinitionBuilder.genericBeanDefinition(UrlFactory.class).addConstructorArgValue("${url}").getBeanDefinition();
        try (var application = builder(HoldfastLockAutoConfiguration.class, Map.of(), "url=real").sources(PropertySourcesPlaceholderConfigurer.class)
                .initializers(context -> ((BeanDefinitionRegistry) context).registerBeanDefinition("url", factory)).run()) {
            assertEquals("real", application.getBean("url"));
        }
    }

    @Test
    void validBeansStart() {
        assertDoesNotThrow(() -> with(AsyncClass.class).run().close());
        assertDoesNotThrow(() -> with(EarlyUser.class, TransactionFirst.class)
                .initializers(context -> context.getBeanFactory().registerSingleton("mock", new Implementation())).run().close());
    }

    @ParameterizedTest
    @ValueSource(strings = {"spring.aop.auto=true", "spring.aop.auto=false", "spring.main.lazy-initialization=true"})
    @SuppressWarnings("unchecked")
    void nearestAnnotationApplies(String property) {
        try (var application = with(Implementation.class, Overriding.class).properties(property).run()) {
            assertEquals(List.of("handlers/1", "overrides/1"),
                    application.getBeansOfType(Handler.class).values().stream().map(handler -> handler.work("1")).sorted().toList());
        }
    }

    @Test
    void firstCallMayComeDuringTheShutdown() {
        var application = with(Implementation.class, LateUser.class).run();
        application.getBeanFactory().registerDependentBean("lockStartTest.LateUser", "holdfast"); // the client's bean is destroyed first
        List<String> keys = application.getBean(LateUser.class).keys();
        application.close();
        assertEquals(List.of("handlers/late"), keys);
    }

    private static SpringApplicationBuilder with(Class<?>... beans) {
        return builder(Small.class, Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN)).sources(beans);
    }

    private static void assertFails(Class<?> type, String reason, SpringApplicationBuilder application) {
        String message = NestedExceptionUtils.getMostSpecificCause(assertThrows(RuntimeException.class, application::run)).getMessage();
        assertTrue(message.startsWith("@HoldfastLock on " + type.getName() + ".work: "), message);
        assertTrue(message.contains(reason), message);
    }
}
