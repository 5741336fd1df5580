package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.ClosedException;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockLostException;
import holdfast.LockOptions;
import java.lang.reflect.Field;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskExecutionAutoConfiguration;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.DependsOn;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Primary;
import org.springframework.context.annotation.Scope;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.context.support.DefaultLifecycleProcessor;
import org.springframework.mock.env.MockEnvironment;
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

    /** Its subclasses' beans record their ends. They are created in the order of their methods, and before the starter's client. */
    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    abstract static class Recording {
        final List<String> ended = new CopyOnWriteArrayList<>();

        DisposableBean recorder(String name) {
            return () -> ended.add(name);
        }

        Executor recordingExecutor() {
            return new ThreadPoolTaskExecutor() {
                @Override
                public void destroy() {
                    ended.add("executor");
                    super.destroy();
                }
            };
        }
    }

    static class Bystanders extends Recording {
        @Bean
        DisposableBean older() {
            return recorder("older");
        }

        @Bean
        Executor executor() {
            return recordingExecutor();
        }

        @Bean
        DisposableBean dataSource() {
            return recorder("dataSource");
        }

        @Bean
        @DependsOn("holdfast")
        DisposableBean service() {
            return recorder("service");
        }
    }

    static class LazyProxy extends Recording {
        Supplier<String> proxy;

        @Bean
        DisposableBean older(@Lazy Supplier<String> target) {
            proxy = target;
            return recorder("older");
        }

        @Bean
        Executor executor() {
            return recordingExecutor();
        }

        @Bean
        Supplier<String> target() {
            return () -> "";
        }

        @Bean
        ApplicationListener<ContextRefreshedEvent> firstUse() {
            return event -> proxy.get();
        }
    }

    /** Like a bean that calls an {@code @Async} method in its {@code @PostConstruct}. */
    static class ExecutorFetchedInInit extends Recording {
        interface Poller extends InitializingBean, DisposableBean {}

        @Bean
        Poller poller(ApplicationContext context) {
            return new Poller() {
                @Override
                public void afterPropertiesSet() {
                    context.getBean("executor");
                }

                @Override
                public void destroy() {
                    ended.add("poller");
                }
            };
        }

        @Bean
        Executor executor() {
            return recordingExecutor();
        }
    }

    static class BeanThatAClientNeeds extends Recording {
        @Bean
        Executor executor() {
            return recordingExecutor();
        }

        @Bean
        DisposableBean needed() {
            return recorder("needed");
        }

        @Bean
        @DependsOn("needed")
        Holdfast ownClient() {
            return server.builder().build();
        }
    }

    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class DestroyMethods {
        Runnable onDestroy = () -> {};

        @Bean
        DisposableBean older() {
            return () -> onDestroy.run();
        }

        @Bean(destroyMethod = "close")
        Holdfast named() {
            return server.builder().build();
        }

        @Bean(destroyMethod = "closeNow")
        Holdfast other() {
            return server.builder().build();
        }

        @Bean(destroyMethod = "")
        Holdfast none() {
            return server.builder().build();
        }

        @Bean
        @Scope("prototype")
        Holdfast prototype() {
            return server.builder().build();
        }
    }

    /** Its executor waits without a limit, like {@code ExecutorService.close}. */
    static class EndlessWait extends Factory {
        @Bean
        @Override
        ThreadPoolExecutorFactoryBean executor() {
            ThreadPoolExecutorFactoryBean factory = super.executor();
            factory.setCorePoolSize(2);
            factory.setAwaitTerminationSeconds(Integer.MAX_VALUE);
            return factory;
        }
    }

    static class FailingStart extends Factory {
        static CompletableFuture<Boolean> protectedToItsEnd;

        /** After a failed start, Spring would first wait for the executor to pause. */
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
    void otherBeansKeepTheirOrder() {
        assertEquals(List.of("service", "dataSource", "executor", "older"), endsOf(Bystanders.class));
    }

    @Test
    void beanWithALazyProxyKeepsItsPlace() {
        assertEquals(List.of("executor", "older"), endsOf(LazyProxy.class));
    }

    @Test
    void beansKeepTheirOrderIfCircularReferencesAreAllowed() {
        assertEquals(List.of("poller", "executor"), endsOf(ExecutorFetchedInInit.class, "spring.main.allow-circular-references=true"));
    }

    @Test
    void beanThatAClientNeedsKeepsItsPlace() {
        assertEquals(List.of("needed", "executor"), endsOf(BeanThatAClientNeeds.class));
    }

    @Test
    void olderBeansOutliveAJobWhoseLockDelaysTheClose() throws Exception {
        Thread closer = Thread.currentThread();
        List<String> ended;
        CompletableFuture<Void> job;
        try (var application = start(Bystanders.class)) {
            ended = application.getBean(Bystanders.class).ended;
            Grant grant = application.getBean(Holdfast.class).acquire("job-" + System.nanoTime(), LockOptions.defaults().delayClose());
            job = CompletableFuture.runAsync(() -> {
                await("the end of the client's dependents", () -> ended.contains("service"));
                await("the wait for the lock", () -> closer.getState() == Thread.State.TIMED_WAITING || ended.contains("dataSource"));
                ended.add("job");
                grant.close();
            });
        }
        job.get(20, SECONDS);
        assertEquals(List.of("service", "job", "dataSource", "executor", "older"), ended);
    }

    @Test
    void onlyACloseIsPostponed() throws Exception {
        List<Boolean> held = new CopyOnWriteArrayList<>();
        try (var application = start(DestroyMethods.class); Holdfast none = application.getBean("none", Holdfast.class)) {
            Grant ofNamed = application.getBean("named", Holdfast.class).acquire("named");
            Grant ofOther = application.getBean("other", Holdfast.class).acquire("other");
            application.getBean(DestroyMethods.class).onDestroy = () -> held.addAll(List.of(ofNamed.isHeld(), ofOther.isHeld()));
            assertTimeout(Duration.ofSeconds(30), application::close);
            assertEquals(List.of(true, false), held);
            assertFalse(ofNamed.isHeld());
            none.withLock("none", grant -> { });
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"named", "prototype"})
    void clientThatIsDestroyedAloneClosesAtOnce(String name) {
        try (var application = start(DestroyMethods.class)) {
            application.getBean("none", Holdfast.class).close();
            Holdfast client = application.getBean(name, Holdfast.class);
            application.getBeanFactory().destroyBean(name, client);
            assertThrows(ClosedException.class, () -> client.acquire("closed"));
        }
    }

    @Test
    void shutdownWaitsForALeaderOnAThreadThatSpringDoesNotKnow() throws Exception {
        String key = "leader-" + System.nanoTime();
        Semaphore gate = new Semaphore(0);
        try (var application = start(Plain.class); Holdfast observer = server.builder().build()) {
            Holdfast client = application.getBean(Holdfast.class);
            CompletableFuture<Grant> leading = new CompletableFuture<>();
            new Thread(new FutureTask<>(() -> {
                client.lead(key, grant -> {
                    leading.complete(grant);
                    gate.acquireUninterruptibly();
                });
                return true;
            })).start();
            Grant grant = leading.get(20, SECONDS);
            CompletableFuture<Void> closing = CompletableFuture.runAsync(application::close);
            await("the stop", () -> !grant.isHeld());
            assertThrows(TimeoutException.class, () -> closing.get(1, SECONDS));
            assertEquals(1, observer.holders(key).total());
            gate.release();
            closing.get(20, SECONDS);
            assertEquals(0, observer.holders(key).total());
        } finally {
            gate.release();
        }
    }

    @Test
    void shutdownEndsALeaderAndACandidate() throws Exception {
        String key = "leader-" + System.nanoTime();
        CompletableFuture<Boolean> leading = new CompletableFuture<>();
        CompletableFuture<Boolean> heldToItsEnd = new CompletableFuture<>();
        try (var application = start(EndlessWait.class); Holdfast observer = server.builder().build()) {
            Holdfast client = application.getBean(Holdfast.class);
            ExecutorService executor = application.getBean(ExecutorService.class);
            Callable<Boolean> lead = () -> {
                client.lead(key, grant -> {
                    leading.complete(true);
                    assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
                    await("the shutdown", executor::isShutdown);
                    heldToItsEnd.complete(observer.tryAcquire(key).isEmpty());
                });
                return true;
            };
            List<Future<?>> tasks = List.of(executor.submit(lead), executor.submit(lead));
            leading.get(20, SECONDS);
            awaitWaiter(key);
            Object core = field(client, "core").get(client);
            field(core, "leaderWait").setLong(core, Duration.ofMillis(100).toNanos()); // this work outlasts it
            assertTimeoutPreemptively(Duration.ofSeconds(20), application::close);
            tasks.forEach(ShutdownTest::assertClosed);
            assertTrue(heldToItsEnd.get(0, SECONDS));
            observer.acquire(key, LockOptions.defaults().maxWait(Duration.ofSeconds(5))).close();
        }
    }

    @Test
    void shutdownEndsAnAcquireThatWaitsForTooLong() throws Exception {
        String key = "taken-" + System.nanoTime();
        try (var application = start(EndlessWait.class); Holdfast holder = server.builder().build()) {
            Holdfast client = application.getBean(Holdfast.class);
            holder.acquire(key, LockOptions.defaults().autoExtend());
            Future<?> task = application.getBean(ExecutorService.class).submit(() -> client.acquire(key));
            awaitWaiter(key);
            Object core = field(client, "core").get(client);
            field(core, "closeWait").setLong(core, Duration.ofMillis(100).toNanos());
            assertTimeoutPreemptively(Duration.ofSeconds(20), application::close);
            assertClosed(task);
        }
    }

    @Test
    void shutdownStopsEndlessWorkAndKeepsItsKeyUntilItReturns() throws Exception {
        String key = "endless-" + System.nanoTime();
        CompletableFuture<Boolean> working = new CompletableFuture<>();
        CompletableFuture<Boolean> heldToItsEnd = new CompletableFuture<>();
        String shorterLimit = "spring.task.scheduling.shutdown.await-termination-period=-59800ms";
        try (var application = start(EndlessWait.class, shorterLimit); Holdfast observer = server.builder().build()) {
            Holdfast client = application.getBean(Holdfast.class);
            Future<?> task = application.getBean(ExecutorService.class).submit(() -> client.callWithLock(key, grant -> {
                working.complete(true);
                assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
                return heldToItsEnd.complete(observer.tryAcquire(key).isEmpty());
            }));
            working.get(20, SECONDS);
            assertTimeoutPreemptively(Duration.ofSeconds(20), application::close);
            assertInstanceOf(LockLostException.class, assertThrows(ExecutionException.class, () -> task.get(0, SECONDS)).getCause());
            assertTrue(heldToItsEnd.get(0, SECONDS));
            observer.acquire(key, LockOptions.defaults().maxWait(Duration.ofSeconds(5))).close();
        }
    }

    @Test
    void workMayLastAMinuteLongerThanBootWaits() {
        MockEnvironment environment = new MockEnvironment();
        assertEquals(Duration.ofMinutes(1), LateClose.workLimit(environment));
        TestPropertyValues.of("spring.task.execution.shutdown.await-termination-period=10m",
                "spring.task.scheduling.shutdown.awaitTerminationPeriod=PT2M").applyTo(environment);
        assertEquals(Duration.ofMinutes(13), LateClose.workLimit(environment));
    }

    @Test
    void tasksTakeTurnsDuringTheShutdown() throws Exception {
        String key = "turns-" + System.nanoTime();
        try (var application = start(EndlessWait.class)) {
            Holdfast client = application.getBean(Holdfast.class);
            ExecutorService executor = application.getBean(ExecutorService.class);
            Callable<Boolean> work = () -> client.callWithLock(key, grant -> {
                await("the shutdown", executor::isShutdown);
                return grant.isHeld();
            });
            List<Future<Boolean>> tasks = List.of(executor.submit(work), executor.submit(work), executor.submit(work)); // the last starts late
            awaitWaiter(key);
            assertTimeoutPreemptively(Duration.ofSeconds(20), application::close);
            for (Future<Boolean> task : tasks) {
                assertTrue(task.get(0, SECONDS));
            }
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

    private static Field field(Object owner, String name) throws NoSuchFieldException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }

    private static void awaitWaiter(String key) {
        await("a waiter", () -> String.valueOf(server.get("/v1/lock?key=" + key)).contains("\"waiters_total\":1"));
    }

    private static void assertClosed(Future<?> task) {
        assertInstanceOf(ClosedException.class, assertThrows(ExecutionException.class, () -> task.get(0, SECONDS)).getCause());
    }

    private static List<String> endsOf(Class<? extends Recording> source, String... properties) {
        try (var application = start(source, properties)) {
            return application.getBean(source).ended;
        }
    }

    /** Holds a lock on the executor until that begins to wait for its tasks. The result is whether the lock has lasted. */
    private static CompletableFuture<Boolean> workUntilShutdown(ApplicationContext application, String name) {
        ExecutorService threads = threadsOf(application.getBean(name));
        Grant grant = application.getBean(Holdfast.class).acquireAsync("work-" + System.nanoTime(), LockOptions.defaults().autoExtend()).join();
        CompletableFuture<Boolean> begun = new CompletableFuture<>();
        CompletableFuture<Boolean> lasted = CompletableFuture.supplyAsync(() -> {
            begun.complete(true);
            await("the shutdown", threads::isShutdown);
            return grant.isHeld();
        }, threads);
        await("the task", begun::isDone); // an executor that Spring has paused never begins it
        return lasted;
    }

    private static ExecutorService threadsOf(Object bean) {
        if (bean instanceof ThreadPoolTaskExecutor executor) {
            return executor.getThreadPoolExecutor();
        }
        return bean instanceof ThreadPoolTaskScheduler scheduler ? scheduler.getScheduledExecutor() : (ExecutorService) bean;
    }
}
