package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.ClosedException;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.testing.Cluster;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskExecutionAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.DependsOn;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Primary;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.context.support.DefaultLifecycleProcessor;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolExecutorFactoryBean;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** The order in which the client and the executors end. */
class ShutdownTest extends ApplicationTestBase {
    private static final String[] AWAIT_TERMINATION =
        {"spring.task.execution.shutdown.await-termination=true", "spring.task.execution.shutdown.await-termination-period=1m"};
    private static final List<String> CREATED = new CopyOnWriteArrayList<>();

    @ImportAutoConfiguration({HoldfastAutoConfiguration.class, TaskExecutionAutoConfiguration.class})
    static class BootsExecutor {
        @Bean
        String createdBeforeTheClient(ThreadPoolTaskExecutor executor) {
            return "";
        }
    }

    /** Each application has an executor that is created before the client, and that Spring would therefore destroy after it. */
    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class Scheduler {
        @Bean
        Executor executor() {
            ThreadPoolTaskScheduler scheduler = new ThreadPoolTaskScheduler();
            scheduler.setWaitForTasksToCompleteOnShutdown(true);
            scheduler.setAwaitTerminationSeconds(60);
            return scheduler;
        }

        @Bean
        @Lazy
        Executor unused() {
            CREATED.add("unused");
            return Runnable::run;
        }

        @Bean
        @DependsOn("holdfast")
        Executor dependent() {
            return new ThreadPoolTaskExecutor();
        }
    }

    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class Factory {
        @Bean
        ThreadPoolExecutorFactoryBean executor() {
            ThreadPoolExecutorFactoryBean factory = new ThreadPoolExecutorFactoryBean();
            factory.setWaitForTasksToCompleteOnShutdown(true);
            factory.setAwaitTerminationSeconds(60);
            return factory;
        }
    }

    static class OwnClientThatNeedsTheExecutor extends Factory {
        @Bean
        @DependsOn("executor")
        Holdfast ownClient() {
            return server.builder().build();
        }
    }

    static class TwoClients extends Factory {
        @Bean
        @Primary
        @DependsOn("executor")
        Holdfast first() {
            return server.builder().build();
        }

        @Bean
        @DependsOn("executor")
        Holdfast second() {
            return server.builder().build();
        }
    }

    static class ClientThatAnotherNeeds extends Factory {
        @Bean
        @Primary
        @DependsOn("executor")
        Holdfast first() {
            return server.builder().build();
        }

        @Bean
        @DependsOn("first")
        Holdfast second() {
            return server.builder().build();
        }
    }

    /** Like a decorator, this scheduler is no executor. It supports only its destruction. */
    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class PureScheduler {
        Runnable onDestroy = () -> {};

        @Bean
        TaskScheduler scheduler() {
            DisposableBean target = () -> onDestroy.run();
            Class<?>[] types = {TaskScheduler.class, DisposableBean.class};
            return (TaskScheduler) Proxy.newProxyInstance(getClass().getClassLoader(), types, (proxy, method, args) -> method.invoke(target, args));
        }
    }

    /** Its beans are created in the order of their methods. Each records its end, and whether the client was open then. */
    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class Bystanders {
        final List<String> ended = new CopyOnWriteArrayList<>();
        Grant grant;

        @Bean
        DisposableBean older() {
            return () -> record("older");
        }

        @Bean
        Executor executor() {
            return new ThreadPoolTaskExecutor() {
                @Override
                public void destroy() {
                    record("executor");
                    super.destroy();
                }
            };
        }

        @Bean
        DisposableBean newer() {
            return () -> record("newer");
        }

        @Bean
        DisposableBean newest() {
            return () -> record("newest");
        }

        void record(String name) {
            ended.add(name + (grant.isHeld() ? " before" : " after"));
        }
    }

    static class OwnClients {
        @Bean
        DisposableBean network(Bystanders bystanders) {
            return () -> bystanders.record("network");
        }

        @Bean
        @DependsOn("network")
        DisposableBean tunnel(Bystanders bystanders) {
            return () -> bystanders.record("tunnel");
        }

        @Bean
        @DependsOn("executor")
        Holdfast first() {
            return server.builder().build();
        }

        @Bean
        @Primary
        @DependsOn({"executor", "tunnel"})
        Holdfast second() {
            return server.builder().build();
        }
    }

    /** The README's remedy for a task that never ends by itself. */
    static class InterruptedAtShutdown extends BootsExecutor {
        final List<Future<?>> tasks = new CopyOnWriteArrayList<>();

        @EventListener(ContextClosedEvent.class)
        void interrupt() {
            tasks.forEach(task -> task.cancel(true));
        }
    }

    static class FailingStart extends Factory {
        static CompletableFuture<Boolean> protectedToItsEnd;

        /** After a failed start, Spring 7 would first wait for the executor to pause. */
        @Bean
        DefaultLifecycleProcessor lifecycleProcessor() {
            DefaultLifecycleProcessor processor = new DefaultLifecycleProcessor();
            processor.setTimeoutPerShutdownPhase(0);
            return processor;
        }

        @Bean
        ApplicationListener<ContextRefreshedEvent> failure() {
            return event -> {
                protectedToItsEnd = workUntilShutdown(event.getApplicationContext(), "executor");
                throw new IllegalStateException("the start fails");
            };
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {BootsExecutor.class, Scheduler.class, Factory.class, OwnClientThatNeedsTheExecutor.class, TwoClients.class,
        ClientThatAnotherNeeds.class})
    void clientOutlivesTheWorkThatSpringWaitsFor(Class<?> source) throws Exception {
        Holdfast client;
        CompletableFuture<Boolean> protectedToItsEnd;
        try (var application = start(source, AWAIT_TERMINATION)) {
            client = application.getBean(Holdfast.class);
            protectedToItsEnd = workUntilShutdown(application, source == BootsExecutor.class ? "applicationTaskExecutor" : "executor");
        }
        assertTrue(protectedToItsEnd.get(0, SECONDS));
        assertThrows(ClosedException.class, () -> client.acquire("closed"));
        assertEquals(List.of(), CREATED);
    }

    @Test
    void clientOutlivesASchedulerThatIsNoExecutor() throws Exception {
        CompletableFuture<Boolean> heldAtItsEnd = new CompletableFuture<>();
        try (var application = start(PureScheduler.class)) {
            Grant grant = application.getBean(Holdfast.class).acquire("scheduled");
            application.getBean(PureScheduler.class).onDestroy = () -> heldAtItsEnd.complete(grant.isHeld());
        }
        assertTrue(heldAtItsEnd.get(0, SECONDS));
    }

    @Test
    void otherBeansKeepTheirOrder() throws Exception {
        assertEquals(List.of("newest before", "newer before", "executor before", "older after"), endsOf(Bystanders.class));
    }

    @Test
    void ownClientsCloseBeforeTheBeansTheyNeed() throws Exception {
        assertEquals(List.of("newest before", "newer before", "executor before", "tunnel after", "network after", "older after"),
                endsOf(Bystanders.class, OwnClients.class));
    }

    @Test
    void interruptEndsALeaderAndAWaiter() throws Exception {
        String key = "leader-" + System.nanoTime();
        CountDownLatch started = new CountDownLatch(3); // both tasks, and the work of one
        try (var application = start(InterruptedAtShutdown.class, AWAIT_TERMINATION); Holdfast observer = server.builder().build()) {
            Holdfast client = application.getBean(Holdfast.class);
            for (int i = 0; i < 2; i++) {
                Future<?> task = application.getBean(ThreadPoolTaskExecutor.class).submit(() -> {
                    started.countDown();
                    client.lead(key, grant -> {
                        started.countDown();
                        Thread.sleep(Long.MAX_VALUE);
                    });
                    return null;
                });
                application.getBean(InterruptedAtShutdown.class).tasks.add(task);
            }
            started.await();
            assertTimeout(Duration.ofSeconds(30), application::close); // Spring would wait for a minute
            observer.withLock(key, grant -> { });
        }
    }

    @Test
    void clientOutlivesTheWorkOfAFailedStart() throws Exception {
        assertEquals("the start fails", assertThrows(IllegalStateException.class, () -> start(FailingStart.class)).getMessage());
        assertTrue(FailingStart.protectedToItsEnd.get(0, SECONDS));
    }

    @Test
    void removingAClientFromARunningApplicationLeavesTheExecutors() {
        try (var application = start(Factory.class)) {
            Holdfast client = application.getBean(Holdfast.class);
            ExecutorService executor = application.getBean(ExecutorService.class);
            ((BeanDefinitionRegistry) application).removeBeanDefinition("holdfast");
            assertThrows(ClosedException.class, () -> client.acquire("closed"));
            assertFalse(executor.isShutdown());
        }
    }

    private static List<String> endsOf(Class<?> source, Class<?>... more) throws InterruptedException {
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN);
        try (var application = builder(source, variables).sources(more).run()) {
            Bystanders bystanders = application.getBean(Bystanders.class);
            bystanders.grant = application.getBean(Holdfast.class).acquire("order-" + System.nanoTime());
            return bystanders.ended;
        }
    }

    /** Holds a lock on the executor until that begins to wait for its tasks. The result is whether the lock has lasted. */
    private static CompletableFuture<Boolean> workUntilShutdown(ApplicationContext application, String name) {
        ExecutorService threads = threadsOf(application.getBean(name));
        Grant grant = application.getBean(Holdfast.class).acquireAsync("work-" + System.nanoTime()).join();
        return CompletableFuture.supplyAsync(() -> {
            await("the shutdown", threads::isShutdown);
            return grant.isHeld();
        }, threads);
    }

    private static ExecutorService threadsOf(Object bean) {
        if (bean instanceof ThreadPoolTaskExecutor executor) {
            return executor.getThreadPoolExecutor();
        }
        return bean instanceof ThreadPoolTaskScheduler scheduler ? scheduler.getScheduledExecutor() : (ExecutorService) bean;
    }
}
