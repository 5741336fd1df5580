package holdfast.shedlock;

import static java.time.Duration.ZERO;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.testing.Cluster;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;
import net.javacrumbs.shedlock.util.TrackingLockProviderWrapper;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The provider on a healthy node. */
class CompatibilityTest {
    private static Cluster cluster;
    private static Holdfast holdfast;
    private static LockProvider provider;

    @BeforeAll
    static void start() throws InterruptedException {
        cluster = Cluster.single("HOLDFAST_MAX_LEASE=1h");
        holdfast = cluster.builder().build();
        holdfast.awaitReady(ofMinutes(1));
        provider = new HoldfastLockProvider(holdfast, "jobs/");
    }

    @AfterAll
    static void stop() {
        if (cluster != null) {
            holdfast.close();
            cluster.close();
        }
    }

    static LockConfiguration config(String name, Duration atMost) {
        return new LockConfiguration(ClockProvider.now(), name, atMost, ZERO);
    }

    private static boolean isFree(String name) {
        Optional<SimpleLock> lock = provider.lock(config(name, ofMinutes(1)));
        lock.ifPresent(SimpleLock::unlock);
        return lock.isPresent();
    }

    @Test
    void locksExtendsAndUnlocksThePrefixedKey() throws InterruptedException {
        SimpleLock lock = provider.lock(config("basic", ofMinutes(1))).orElseThrow();
        assertTrue(provider.lock(config("basic", ofMinutes(1))).isEmpty());
        lock = lock.extend(ofMinutes(2), ZERO).orElseThrow();
        assertTrue(holdfast.tryAcquire("jobs/basic").isEmpty());
        lock.unlock();
        holdfast.tryAcquire("jobs/basic").orElseThrow().close();
    }

    @Test
    void anExtensionCanShortenTheLease() {
        provider.lock(config("shorter", ofMinutes(10))).orElseThrow().extend(ofMillis(1), ZERO);
        Cluster.await("the shorter lease to expire", () -> isFree("shorter"));
    }

    @Test
    void unlockKeepsOnlyTheRestOfLockAtLeastFor() {
        Instant began = ClockProvider.now().minus(ofMinutes(10)).plusSeconds(1);
        provider.lock(new LockConfiguration(began, "rest", ofMinutes(20), ofMinutes(10))).orElseThrow().unlock();
        Cluster.await("lockAtLeastFor to pass", () -> isFree("rest"));
        assertTrue(Instant.now().isAfter(began.plus(ofMinutes(10)).minusMillis(50)));
    }

    @Test
    void aClockThatIsSetBackDoesNotKeepTheLock() {
        provider.lock(new LockConfiguration(ClockProvider.now().plus(ofMinutes(10)), "clock", ofMinutes(1), ZERO)).orElseThrow().unlock();
        assertTrue(isFree("clock"));
    }

    @Test
    void aLeaseOfZeroIsRoundedUp() {
        provider.lock(config("zero", ZERO)).ifPresent(SimpleLock::unlock);
    }

    @Test
    void aLeaseThatIsTooLongNamesTheSetting() {
        SimpleLock held = provider.lock(config("held", ofMinutes(1))).orElseThrow();
        for (Duration lease : new Duration[] {Duration.ofHours(2), Duration.ofDays(100)}) { // above the server's and the protocol's limit
            String message = assertThrows(LockException.class, () -> provider.lock(config("long", lease))).getMessage();
            assertTrue(message.contains("HOLDFAST_MAX_LEASE") && message.contains("lockAtMostFor"), message);
            message = assertThrows(LockException.class, () -> held.extend(lease, ZERO)).getMessage();
            assertTrue(message.contains("HOLDFAST_MAX_LEASE"), message);
        }
        held.unlock();
    }

    @Test
    void aLossDoesNotHideTheResultOfTheJob() throws Throwable {
        String result = new DefaultLockingTaskExecutor(provider).executeWithLock(() -> {
            cluster.forceRelease("jobs/lost");
            return "done";
        }, config("lost", ofMinutes(1))).getResult();
        assertEquals("done", result);
    }

    @Test
    void closingTheClientWaitsForTheJob() throws InterruptedException {
        try (Holdfast closing = cluster.builder().build()) {
            Grant plain = closing.acquire("plain");
            SimpleLock lock = new HoldfastLockProvider(closing, "jobs/").lock(config("closing", ofMinutes(10))).orElseThrow();
            new Thread(closing::close).start();
            Cluster.await("the close to begin", () -> !plain.isHeld());
            assertFalse(isFree("closing"));
            lock.extend(ofMinutes(10), ZERO).orElseThrow().unlock();
            assertTrue(isFree("closing"));
        }
    }

    @Test
    @Timeout(60)
    void keepAliveRenewsThroughAWrapperAfterTheLimitOfAShutdown() {
        List<Runnable> renewals = new ArrayList<>();
        ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(1) {
            @Override
            public ScheduledFuture<?> schedule(Runnable renewal, long delay, TimeUnit unit) {
                renewals.add(renewal);
                return super.schedule(renewal, delay, unit);
            }
        };
        try (Holdfast stopping = cluster.builder().build()) {
            LockProvider wrapper = new TrackingLockProviderWrapper(new HoldfastLockProvider(stopping, "jobs/"));
            SimpleLock kept = new KeepAliveLockProvider(wrapper::lock, timer).lock(config("kept", ofMinutes(10))).orElseThrow();
            Optional<SimpleLock> byHand = wrapper.lock(config("by-hand", ofMinutes(10)));
            stopping.stopWorkAfter(ZERO);
            SimpleLock stopped;
            do {
                stopped = byHand.orElseThrow();
                byHand = stopped.extend(ofMinutes(10), ZERO);
            } while (byHand.isPresent() && !Thread.currentThread().isInterrupted());
            stopped.unlock();

            renewals.getFirst().run(); // on the thread that took the lock
            kept.unlock();
            assertEquals(2, renewals.size(), "a refused extension schedules no further renewal");
            assertTrue(isFree("kept"));
        } finally {
            timer.shutdownNow();
        }
    }

    @Test
    void aLockThatCouldNotBeExtendedCanBeUnlocked() {
        SimpleLock lock = provider.lock(config("revoked", ofMinutes(1))).orElseThrow();
        cluster.forceRelease("jobs/revoked");
        assertTrue(lock.extend(ofMinutes(1), ZERO).isEmpty());
        lock.unlock();
    }

    @Test
    void anInterruptIsKept() {
        Thread.currentThread().interrupt();
        try {
            assertThrows(LockException.class, () -> provider.lock(config("interrupted", ofMinutes(1))));
        } finally {
            assertTrue(Thread.interrupted());
        }
    }
}
