package holdfast.spring.integration;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockLostException;
import holdfast.LockOptions;
import holdfast.LossReason;
import holdfast.testing.Cluster;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.springframework.integration.support.locks.ExpirableLockRegistry;

class HoldfastLockRegistryTest {
    @Test
    void executeLockedHoldsThePrefixedKeyAndIsReentrant() throws Exception {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            ExpirableLockRegistry<Lock> registry = new HoldfastLockRegistry(holdfast, "orders/");
            String result = registry.executeLocked("7", () -> {
                registry.expireUnusedOlderThan(0);
                assertTrue(holdfast.tryAcquire("orders/7").isEmpty());
                assertFalse(CompletableFuture.supplyAsync(() -> registry.obtain("7").tryLock()).join());
                return registry.executeLocked("7", Duration.ZERO, () -> "done");
            });
            assertEquals("done", result);
            holdfast.tryAcquire("orders/7").orElseThrow().close();
        }
    }

    @Test
    void closingTheClientWaitsForTheUnlock() throws Exception {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build(); Holdfast other = cluster.builder().build()) {
            Grant plain = holdfast.acquire("plain");
            new HoldfastLockRegistry(holdfast, "", LockOptions.defaults()).executeLocked("work", () -> {
                new Thread(holdfast::close).start();
                Cluster.await("the close to begin", () -> !plain.isHeld());
                assertTrue(other.tryAcquire("work").isEmpty());
            });
            assertTrue(other.tryAcquire("work").isPresent());
        }
    }

    @Test
    void aLockOutlivesItsLease() throws InterruptedException {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            LockOptions options = LockOptions.defaults().lease(Duration.ofSeconds(3));
            HoldfastLockRegistry registry = new HoldfastLockRegistry(holdfast, "", options);
            registry.executeLocked("long", () -> {
                assertTrue(registry.obtain("long").grant().remaining().toMillis() <= 3000);
                Thread.sleep(3100);
                assertTrue(registry.obtain("long").isHeldByCurrentThread());
            });
        }
    }

    @Test
    void maximumHoldOfTheOptionsApplies() throws InterruptedException {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            var lock = new HoldfastLockRegistry(holdfast, "", LockOptions.defaults().maxHold(Duration.ofMillis(100))).obtain("limited");
            lock.lockInterruptibly();
            Cluster.await("the loss", () -> !lock.isHeldByCurrentThread());
            assertEquals(LossReason.MAX_HOLD, assertThrows(LockLostException.class, lock::unlock).reason());
        }
    }

    @Test
    void badArgumentsAreNamed() {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            assertRefused("lockKey", () -> new HoldfastLockRegistry(holdfast).obtain(7));
            assertRefused("key", () -> new HoldfastLockRegistry(holdfast, "a\n"));
            assertRefused("maxWait", () -> new HoldfastLockRegistry(holdfast, "", LockOptions.defaults().maxWait(Duration.ZERO)));
            assertRefused("holdAtLeast", () -> new HoldfastLockRegistry(holdfast, "", LockOptions.defaults().holdAtLeast(Duration.ofMinutes(1))));
        }
    }

    private static void assertRefused(String argument, Executable call) {
        String message = assertThrows(IllegalArgumentException.class, call).getMessage();
        assertTrue(message.startsWith(argument + ": "), message);
    }
}
