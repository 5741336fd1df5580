package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.NoActiveException;
import holdfast.NotAcquiredException;
import holdfast.testing.Cluster;
import java.io.IOException;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.cache.CacheManager;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.cache.concurrent.ConcurrentMapCacheManager;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.annotation.AliasFor;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

/** What a call of an annotated method does. */
class LockAnnotationTest extends ApplicationTestBase {
    private static ConfigurableApplicationContext application;
    private static Orders orders;
    private static Holdfast other;

    private final String id = "order-" + System.nanoTime();
    private final String key = "orders/" + id;

    @Retention(RetentionPolicy.RUNTIME)
    @Target(ElementType.METHOD)
    @HoldfastLock(key = "orders/#{#id}", maxWait = "0s", lease = "10m")
    @interface OrderLock {
        @AliasFor(annotation = HoldfastLock.class, attribute = "key")
        String value() default "orders/#{#id}";
    }

    static class Orders {
        @OrderLock
        public Grant composed(String id) {
            assertEquals(9, CurrentLock.grant().remaining().toMinutes());
            return CurrentLock.grant();
        }

        @OrderLock("archive/#{#name}")
        public String aliased(String name) {
            return CurrentLock.grant().key();
        }

        @HoldfastLock(key = "#{@names.apply(#id) + '/' + #id}")
        public String named(String id) {
            return CurrentLock.grant().key();
        }

        @Cacheable("orders")
        @HoldfastLock(key = "orders/#{#id}", maxWait = "0s")
        public long cached(String id) {
            return CurrentLock.grant().token();
        }

        @HoldfastLock(key = "${folder}/#{#id}", maxWait = "${wait:0s}")
        public <T> T run(String id, Callable<T> work) throws Exception {
            return work.call();
        }

        @HoldfastLock(key = "orders/#{#id}", lease = "${lease:10m}", maxHold = "1h")
        Duration waiting(String id) {
            return CurrentLock.grant().remaining();
        }

        @HoldfastLock(key = "orders/#{#id}", maxHold = "100ms", lease = "1s")
        public void limited(String id, Runnable work) {
            work.run();
        }

        @Async
        @HoldfastLock(key = "orders/#{#id}")
        public Future<String> later(String id, Supplier<Future<String>> work) {
            return work.get();
        }
    }

    @EnableAsync
    @EnableCaching
    @Import(Orders.class)
    static class Shop extends Plain {
        @Bean
        UnaryOperator<String> names() {
            AtomicInteger calls = new AtomicInteger();
            return id -> "call-" + calls.incrementAndGet();
        }

        @Bean
        CacheManager caches() {
            return new ConcurrentMapCacheManager();
        }
    }

    @BeforeAll
    static void startApplication() {
        application = start(Shop.class, "folder=orders", "holdfast.key-prefix=ignored/");
        orders = application.getBean(Orders.class);
        other = server.builder().build();
    }

    @AfterAll
    static void stopApplication() {
        other.close();
        application.close();
    }

    @Test
    void holdsTheKeyOfADirectCall() throws Exception {
        assertTrue(orders.run(id, this::isHeld));
        assertFalse(isHeld());
    }

    @Test
    void nestedCallsReenterAndHaveTheirOwnGrant() throws Exception {
        orders.run(id, () -> {
            Grant outer = CurrentLock.grant();
            assertSame(outer, application.getBean(Holdfast.class).lock(key).grant());
            assertSame(outer, orders.run(id, CurrentLock::grant));
            assertEquals(key + "b", orders.run(id + "b", CurrentLock::grant).key());
            assertSame(outer, CurrentLock.grant());
            assertTrue(isHeld());
            return null;
        });
        assertThrows(IllegalStateException.class, CurrentLock::grant);
    }

    @Test
    void composedAnnotationLocksWithItsAttributesAndAliases() {
        assertEquals(key, orders.composed(id).key());
        assertEquals("archive/" + id, orders.aliased(id));
    }

    @Test
    void keyIsEvaluatedOnceForEachCall() {
        assertEquals("call-1/" + id, orders.named(id));
        assertEquals("call-2/" + id, orders.named(id));
    }

    @Test
    void cacheHitTakesTheLock() throws Exception {
        assertEquals(orders.cached(id), orders.cached(id));
        try (Grant held = other.acquire(key)) {
            assertThrows(NotAcquiredException.class, () -> orders.cached(id));
        }
    }

    @Test
    void busyKey() throws Exception {
        Grant held = other.acquire(key);
        assertThrows(NotAcquiredException.class, () -> orders.run(id, () -> fail("it has run")));
        CompletableFuture<Duration> lease = CompletableFuture.supplyAsync(() -> orders.waiting(id));
        assertThrows(TimeoutException.class, () -> lease.get(300, MILLISECONDS));
        held.close();
        assertEquals(9, lease.get().toMinutes());
    }

    @Test
    void doesNotWaitForTheThreadsOwnWithLock() {
        var error = assertThrows(NotAcquiredException.class, () -> application.getBean(Holdfast.class).withLock(key, grant -> orders.waiting(id)));
        assertTrue(error.getMessage().contains("already holds"), error.getMessage());
    }

    @Test
    void invalidKeyFailsTheCall() {
        for (String invalid : new String[] {null, "a\nb"}) {
            String message = assertThrows(IllegalArgumentException.class, () -> orders.run(invalid, () -> fail("it has run"))).getMessage();
            assertTrue(message.contains("Orders.run: key: "), message);
        }
    }

    @Test
    void interruptedWait() {
        Thread.currentThread().interrupt();
        assertThrows(NotAcquiredException.class, () -> orders.waiting(id));
        assertThrows(InterruptedException.class, () -> orders.run(id, () -> fail("it has run")));
    }

    @Test
    void lossIsThrownAfterTheMethodAndInterruptsNothing() throws Exception {
        assertThrows(UnprotectedCallException.class, () -> orders.run(id, () -> {
            lose();
            assertFalse(Thread.interrupted());
            assertThrows(RolledBackCallException.class, () -> orders.run(id, () -> fail("it has reentered")));
            return null;
        }));
        assertTrue(orders.run(id, this::isHeld));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void ownExceptionWins(boolean lost) throws Exception {
        IOException error = assertThrows(IOException.class, () -> orders.run(id, () -> {
            if (lost) {
                lose();
            }
            throw new IOException();
        }));
        assertEquals(lost ? 1 : 0, error.getSuppressed().length);
        assertFalse(isHeld());
    }

    @Test
    void keyIsFreedWithItsLeaseIfTheMethodOutlastsItsMaxHold() {
        assertThrows(UnprotectedCallException.class, () -> orders.limited(id, () -> await("a free key", () -> !isHeld())));
    }

    @Test
    void failedReleaseIsNoErrorButAnOutageIs() throws Exception {
        try (Cluster node = Cluster.single();
                var own = start(Shop.class, Map.of("HOLDFAST_ADDRS", node.address(0)), "folder=f", "wait=100ms", "holdfast.release-retry=200ms")) {
            Orders cutOff = own.getBean(Orders.class);
            own.getBean(Holdfast.class).awaitReady(Duration.ofSeconds(20));
            assertEquals("done", cutOff.run(id, () -> {
                node.freeze(0);
                return "done";
            }));
            assertThrows(NoActiveException.class, () -> cutOff.run(id, () -> fail("it has run")));
            node.thaw(0);
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void asyncMethodHoldsUntilItsFutureCompletesInSpiteOfAnInterrupt(boolean completable) throws Exception {
        CompletableFuture<String> stage = new CompletableFuture<>();
        FutureTask<String> task = new FutureTask<>(() -> "done");
        CompletableFuture<Thread> worker = new CompletableFuture<>();
        Future<String> result = orders.later(id, () -> {
            worker.complete(Thread.currentThread());
            return completable ? stage : task;
        });
        worker.get().interrupt();
        assertTrue(other.tryAcquire(key, LockOptions.defaults().maxWait(Duration.ofMillis(300))).isEmpty());
        stage.complete("done");
        task.run();
        assertEquals("done", result.get());
        assertFalse(isHeld());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void asyncMethodReportsALossUnlessItsFutureFails(boolean fails) {
        Future<String> result = orders.later(id, () -> {
            lose();
            return fails ? CompletableFuture.failedFuture(new IOException()) : CompletableFuture.completedFuture("done");
        });
        Throwable error = assertThrows(ExecutionException.class, result::get).getCause();
        assertEquals(fails ? IOException.class : UnprotectedCallException.class, error.getClass());
    }

    private boolean isHeld() throws InterruptedException {
        return other.holders(key).total() > 0;
    }

    private void lose() {
        server.forceRelease(key);
        await("the loss", () -> !CurrentLock.grant().isHeld());
    }
}
