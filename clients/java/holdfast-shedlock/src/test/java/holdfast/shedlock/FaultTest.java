package holdfast.shedlock;

import static holdfast.shedlock.CompatibilityTest.config;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.NoActiveException;
import holdfast.ServerException;
import holdfast.testing.Cluster;
import holdfast.testing.Relay;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.LockingTaskExecutor;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Crashes, pauses and outages, which ShedLock's suite does not cover. */
@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
@Execution(ExecutionMode.CONCURRENT)
class FaultTest {
    private static final Duration LONG = ofMinutes(5);

    /** Another host. It takes the lock and, at the end of its input, tries to extend it. */
    static final class Host {
        private Host() {}

        public static void main(String[] args) throws InterruptedException, IOException {
            try (Holdfast holdfast = Holdfast.builder().addresses(args[0]).build()) {
                holdfast.awaitReady(LONG);
                SimpleLock lock = new HoldfastLockProvider(holdfast).lock(config("job", Duration.parse(args[1]))).orElseThrow();
                System.out.println("locked");
                System.in.readAllBytes();
                System.out.println(lock.extend(LONG, ZERO).isPresent() ? "extended" : "lost");
            }
        }
    }

    @Test
    void aCrashedHostKeepsItsLockUntilLockAtMostFor() throws Exception {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            Process host = startHost(cluster, Duration.ofSeconds(3));
            long locked = System.nanoTime();
            host.destroyForcibly().waitFor();
            Cluster.await("the lease to expire", () -> holdfast.tryAcquire("job").isPresent());
            assertTrue(System.nanoTime() - locked > ofMillis(2000).toNanos());
        }
    }

    @Test
    void aPausedHostCannotExtendTheLockOfItsSuccessor() throws Exception {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            LockProvider provider = new HoldfastLockProvider(holdfast);
            Process host = startHost(cluster, Duration.ofSeconds(3));
            try {
                Cluster.pause(host);
                Cluster.await("the lease to expire", () -> holdfast.tryAcquire("job").isPresent());
                Cluster.signal(host, "CONT");
                host.getOutputStream().close();
                assertEquals("lost", host.inputReader().readLine());
                assertEquals(0, host.waitFor());
                assertTrue(provider.lock(config("job", LONG)).isEmpty());
            } finally {
                host.destroyForcibly();
            }
        }
    }

    @Test
    void anOutageFailsLockButNotUnlock() {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().patient(true).releaseRetry(ofMillis(100)).build()) {
            LockProvider provider = new HoldfastLockProvider(holdfast);
            SimpleLock held = provider.lock(config("held", LONG)).orElseThrow();
            cluster.killAll();
            LockException error = assertThrows(LockException.class, () -> provider.lock(config("job", LONG)));
            assertInstanceOf(NoActiveException.class, error.getCause());
            held.unlock();
            cluster.restartAll();
            provider.lock(config("job", LONG)).orElseThrow().unlock();
        }
    }

    /** The outage is longer than the ten seconds for which the client tries one extension. The other job runs meanwhile. */
    @Test
    void extendOutlastsAnOutageAndKeepsAJobForThreeLeases() throws Exception {
        ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
        try (Cluster cluster = Cluster.single(); Relay relay = new Relay(cluster); Holdfast other = cluster.builder().build();
                Holdfast holdfast = cluster.builder().addresses(relay.address()).build()) {
            SimpleLock cutOff = new HoldfastLockProvider(holdfast).lock(config("outage", LONG)).orElseThrow();
            SimpleLock job = keepAlive(new HoldfastLockProvider(other), timer).lock(config("job", ofMillis(3400))).orElseThrow();
            relay.down();
            timer.schedule(relay::up, 10_500, TimeUnit.MILLISECONDS);
            cutOff.extend(LONG, ZERO).orElseThrow().unlock();
            assertTrue(holdfast.tryAcquire("job").isEmpty());
            job.unlock();
            assertTrue(holdfast.tryAcquire("job").isPresent());
        } finally {
            timer.shutdown();
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {3, 5}) // not allowed; limit reached
    void extendOutlastsATemporaryRefusalWhileTheLeaseLasts(int code) throws Exception {
        try (Cluster cluster = Cluster.single(); Relay relay = new Relay(cluster);
                Holdfast holdfast = cluster.builder().addresses(relay.address()).build()) {
            SimpleLock lock = new HoldfastLockProvider(holdfast).lock(config("job", LONG)).orElseThrow();
            relay.refuse("job", code, 5);
            long began = System.nanoTime();
            lock = lock.extend(Duration.ofSeconds(3), ZERO).orElseThrow();
            assertTrue(System.nanoTime() - began >= ofMillis(490).toNanos(), "it does not pause between tries");

            relay.refuse("job", code, Integer.MAX_VALUE);
            assertTrue(lock.extend(LONG, ZERO).isEmpty());
            assertDoesNotThrow(lock::unlock);
        }
    }

    @Test
    void anInterruptEndsAnExtensionInAnOutageAndKeepsTheLock() throws Exception {
        try (Cluster cluster = Cluster.single(); Relay relay = new Relay(cluster);
                Holdfast holdfast = cluster.builder().addresses(relay.address()).build()) {
            SimpleLock lock = new HoldfastLockProvider(holdfast).lock(config("job", LONG)).orElseThrow();
            relay.down();
            FutureTask<Boolean> interrupted = new FutureTask<>(() -> {
                assertInstanceOf(NoActiveException.class, assertThrows(LockException.class, () -> lock.extend(LONG, ZERO)).getCause());
                return Thread.interrupted();
            });
            Thread job = new Thread(interrupted);
            job.start();
            Cluster.await("the attempt", () -> job.getState() == Thread.State.WAITING || job.getState() == Thread.State.TIMED_WAITING);
            job.interrupt();
            assertTrue(interrupted.get(25, TimeUnit.SECONDS));
            relay.up();
            assertEquals(1, holdfast.holders("job").total());
            lock.unlock();
            assertEquals(0, holdfast.holders("job").total());
        }
    }

    @Test
    void anInterruptedThreadMakesOneAttemptToExtend() throws Exception {
        try (Cluster cluster = Cluster.single(); Relay relay = new Relay(cluster);
                Holdfast holdfast = cluster.builder().addresses(relay.address()).build()) {
            SimpleLock lock = new HoldfastLockProvider(holdfast).lock(config("job", LONG)).orElseThrow();
            relay.refuse("job", 5, 1);
            Thread.currentThread().interrupt();
            assertInstanceOf(ServerException.class, assertThrows(LockException.class, () -> lock.extend(LONG, ZERO)).getCause());
            assertTrue(Thread.currentThread().isInterrupted());
            SimpleLock extended = lock.extend(LONG, ZERO).orElseThrow();
            assertTrue(Thread.interrupted());

            cluster.forceRelease("job");
            Thread.currentThread().interrupt();
            assertTrue(extended.extend(LONG, ZERO).isEmpty());
            assertTrue(Thread.interrupted());
        }
    }

    @Test
    void theLimitOfAShutdownEndsAJobThatExtendsItsLock() throws Exception {
        try (Cluster cluster = Cluster.single(); Holdfast other = cluster.builder().build(); Holdfast holdfast = cluster.builder().build()) {
            Runnable endless = () -> {
                holdfast.stopWorkAfter(ofMillis(200));
                while (true) {
                    LockExtender.extendActiveLock(LONG, ZERO);
                }
            };
            LockingTaskExecutor executor = new DefaultLockingTaskExecutor(new HoldfastLockProvider(holdfast));
            assertThrows(LockExtender.LockCanNotBeExtendedException.class, () -> executor.executeWithLock(endless, config("job", LONG)));
            assertTrue(other.tryAcquire("job").isPresent());
        }
    }

    @Test
    void theLimitOfAShutdownEndsAnExtensionThatKeepsTrying() throws Exception {
        try (Cluster cluster = Cluster.single(); Relay relay = new Relay(cluster);
                Holdfast holdfast = cluster.builder().addresses(relay.address()).build()) {
            SimpleLock lock = new HoldfastLockProvider(holdfast).lock(config("job", LONG)).orElseThrow();
            relay.refuse("job", 5, Integer.MAX_VALUE);
            holdfast.stopWorkAfter(ofMillis(300));
            assertTrue(lock.extend(LONG, ZERO).isEmpty());
            relay.refuse("job", 5, 0);
            lock.unlock();
            assertEquals(0, holdfast.holders("job").total());
        }
    }

    @Test
    void theLimitOfAShutdownEndsAHeartbeatOnAnotherThread() throws Exception {
        try (Cluster cluster = Cluster.single(); Holdfast holdfast = cluster.builder().build()) {
            SimpleLock first = new HoldfastLockProvider(holdfast).lock(config("job", LONG)).orElseThrow();
            FutureTask<Boolean> heartbeat = new FutureTask<>(() -> {
                Optional<SimpleLock> lock = first.extend(LONG, ZERO);
                boolean extendedBefore = lock.isPresent();
                holdfast.stopWorkAfter(ZERO);
                while (lock.isPresent()) {
                    lock = lock.get().extend(LONG, ZERO);
                }
                return extendedBefore;
            });
            new Thread(heartbeat).start();
            assertTrue(heartbeat.get(30, TimeUnit.SECONDS));
            assertEquals(1, holdfast.holders("job").total());
        }
    }

    @Test
    void keepAliveRenewsAfterTheLimitOfAShutdown() throws Exception {
        ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
        try (Cluster cluster = Cluster.single(); Holdfast other = cluster.builder().build(); Holdfast holdfast = cluster.builder().build()) {
            SimpleLock job = keepAlive(new HoldfastLockProvider(holdfast), timer).lock(config("job", ofMillis(3400))).orElseThrow();
            holdfast.stopWorkAfter(ZERO);
            assertTrue(other.tryAcquire("job", LockOptions.defaults().maxWait(ofMillis(7000))).isEmpty());
            job.unlock();
            assertTrue(other.tryAcquire("job").isPresent());
        } finally {
            timer.shutdown();
        }
    }

    @Test
    void aRefusedUnlockDoesNotHideTheResultOfTheJob() throws Exception {
        try (Cluster cluster = Cluster.single(); Relay relay = new Relay(cluster);
                Holdfast holdfast = cluster.builder().addresses(relay.address()).build()) {
            SimpleLock lock = new HoldfastLockProvider(holdfast).lock(config("job", LONG)).orElseThrow();
            relay.refuse("job", 3, 1);
            assertDoesNotThrow(lock::unlock);
            Cluster.await("the release", () -> holdfast.tryAcquire("job").isPresent());
        }
    }

    /** Only a constructor that is not public accepts leases below 30 s. */
    private static LockProvider keepAlive(ExtensibleLockProvider provider, ScheduledExecutorService timer) throws Exception {
        var constructor = KeepAliveLockProvider.class.getDeclaredConstructor(
                ExtensibleLockProvider.class, ScheduledExecutorService.class, Duration.class);
        constructor.setAccessible(true);
        return constructor.newInstance(provider, timer, ZERO);
    }

    private static Process startHost(Cluster cluster, Duration lease) throws IOException {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        Process host = new ProcessBuilder(java, "-cp", System.getProperty("java.class.path"), Host.class.getName(), cluster.address(0),
                lease.toString()).redirectError(ProcessBuilder.Redirect.DISCARD).start();
        assertEquals("locked", host.inputReader().readLine());
        return host;
    }
}
