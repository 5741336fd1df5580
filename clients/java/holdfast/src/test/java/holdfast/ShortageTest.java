package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.io.FileInputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** A JVM that has no memory or no threads for a while. */
class ShortageTest extends ServerTestBase {
    @Test
    void clientOutlastsAFullHeap() {
        Cluster.run(Jvm.command(List.of("-Xmx16m", "-XX:-UseTLAB"), FullHeap.class, server.address(0)));
    }

    @Test
    void warningNeedsNoFileDescriptor() throws Exception {
        ProcessBuilder command = Jvm.command(List.of(), NoDescriptors.class, server.address(0));
        command.command().addAll(0, List.of("sh", "-c", "ulimit -n 256 && exec \"$@\"", "sh"));
        String output = new String(command.start().getInputStream().readAllBytes(), UTF_8);
        assertTrue(output.contains("the first warning"), output);
    }

    @Test
    void grantsAndWaitersOutlastAShortageOnTheIoThread() throws Exception {
        Grant grant = client.acquire(key, DEFAULTS.bound().autoExtend());
        Future<Grant> waiter = client.acquireAsync(key, EXTENDED);
        awaitWaiters(1);
        AtomicBoolean thrown = new AtomicBoolean();
        grant.hold.core.loop.execute(() -> {
            if (!thrown.getAndSet(true)) {
                throw new InternalError(new OutOfMemoryError("in linking a lambda"));
            }
        });
        grant.extend(ofSeconds(60));
        grant.close();
        waiter.get().close();
        assertTrue(isFree());
    }

    @Test
    void lossInterruptsTheWorkWithoutAThread() {
        Semaphore gate = new Semaphore(0);
        assertThrows(LockLostException.class, () -> client.withLock(key, grant -> {
            exhaust(grant.hold.core.workers.blocking, gate);
            start(() -> revoke(grant));
            assertThrows(InterruptedException.class, () -> Thread.sleep(20_000));
        }));
        gate.release(1000);
    }

    @Test
    void grantThatNoThreadCanDeliverExpires() throws Exception {
        Semaphore gate = new Semaphore(0);
        WorkerPool callbacks = client.acquire(key + "-first").hold.core.workers.callbacks;
        exhaust(callbacks, gate);
        Future<Grant> undelivered = client.acquireAsync(key, DEFAULTS.lease(ofSeconds(3)).autoExtend());
        await("the grant", () -> client.status().held() == 2);
        other.acquire(key, DEFAULTS.maxWait(ofSeconds(20))).close();
        callbacks.factory = Workers.daemons("holdfast-callback");
        assertFalse(undelivered.get().isHeld());
        gate.release(1000);
    }

    @Test
    void exceptionsNameTheErrorThatEndedTheClient() throws Exception {
        Grant grant = client.acquire(key);
        IllegalStateException bug = new IllegalStateException("a bug");
        grant.hold.core.loop.execute(() -> {
            throw bug;
        });
        assertSame(bug, assertThrows(ClosedException.class, () -> client.acquire(key)).getCause());
        await("the loss", () -> !grant.isHeld()); // the client refuses calls a moment before it gives up its locks
        assertSame(bug, assertThrows(LockLostException.class, grant::close).getCause());
    }

    @Test
    void lossWhoseNoticeAShortageHasDroppedIsFoundAtOnce() throws Exception {
        Grant grant = client.acquire(key, DEFAULTS.lease(ofSeconds(600)).autoExtend());
        runShortAfter(grant.hold.core, () -> server.forceRelease(key));
        await("the loss", () -> !grant.isHeld());
    }

    @Test
    void everyKindOfCallOutlastsAShortage() throws Exception {
        LockOptions options = DEFAULTS.lease(ofSeconds(600));
        Grant released = client.acquire(key + "/released", options);
        Grant extended = client.acquire(key + "/extended", options);
        Grant blocker = other.acquire(key);
        Future<Grant> cancelled = client.acquireAsync(key, options);
        awaitWaiters(1);
        List<Future<?>> calls = new ArrayList<>();
        runShortAfter(released.hold.core, () -> {
            blocker.close(); // the shortage drops the next grant
            cancelled.cancel(false);
            calls.addAll(List.of(released.releaseAsync(), extended.extendAsync(ofSeconds(700)), extended.extendAsync(ofSeconds(800)),
                    client.acquireAsync(key + "/try", options.maxWait(Duration.ZERO))));
        });
        for (Future<?> call : calls) {
            call.get();
        }
        assertTrue(extended.remaining().toSeconds() > 700);
        assertEquals(2, client.status().held());
        await("the withdrawal", this::isFree);
        await("both connections", () -> client.status().connections().stream().allMatch(c -> c.state() == ConnectionStatus.State.CONNECTED));
    }

    @Test
    void grantThatItsCallerCannotStoreIsReleased() throws Exception {
        Core core = client.acquire(key + "-first").hold.core;
        Acquire acquire = new Acquire(core, key, LockOptions.specOf(DEFAULTS.lease(ofSeconds(600))));
        assertThrows(InternalError.class, () -> acquire.run(grant -> {
            throw new InternalError(new OutOfMemoryError());
        }));
        await("the release", this::isFree);
    }

    @Test
    void releaseThatItsThreadCannotStartKeepsItsDelay() throws Exception {
        Hold hold = client.acquire(key, DEFAULTS.lease(ofSeconds(600))).hold;
        hold.releases.abandon(hold.core.loop.now() + 100 * Time.SECOND);
        assertFalse(hold.isHeld());
        client.close();
        assertEquals(80, other.holders(key).list().get(0).remaining().toSeconds(), 20);
    }

    @Test
    void callbackThatRunsOutOfMemoryIsNotRepeated() throws Exception {
        Grant grant = client.acquire(key);
        AtomicInteger calls = new AtomicInteger();
        try (Logs logs = new Logs()) {
            grant.onLost(loss -> {
                calls.incrementAndGet();
                throw new OutOfMemoryError("in a callback");
            });
            revoke(grant);
            await("the warning", () -> logs.text().contains("in a callback") || calls.get() > 1);
        }
        assertEquals(1, calls.get());
    }

    /** Runs a step on the I/O thread, which then runs out of memory. Returns when the loop has repeated that task. */
    private static void runShortAfter(Core core, Runnable step) {
        AtomicInteger runs = new AtomicInteger();
        core.loop.execute(() -> {
            if (runs.incrementAndGet() == 1) {
                step.run();
                throw new OutOfMemoryError();
            }
        });
        await("the recovery", () -> runs.get() == 2);
    }

    /** Logs while it can open no file. */
    static final class NoDescriptors {
        private static final List<FileInputStream> FILES = new ArrayList<>();

        private NoDescriptors() {}

        public static void main(String[] arguments) throws InterruptedException {
            Core core = Holdfast.builder().addresses(arguments[0]).build().acquire("descriptors").hold.core;
            awaitLog(core);
            try {
                while (true) {
                    FILES.add(new FileInputStream("/dev/null"));
                }
            } catch (IOException e) {
                core.events.warn("the first warning");
                awaitLog(core);
            }
        }
    }

    /** Keeps the heap full until one lease has ended, and ends the work under another lock meanwhile. */
    static final class FullHeap {
        private static final LockOptions LONG = LockOptions.defaults().lease(ofSeconds(600));
        private static volatile Object[] ballast;
        private static volatile boolean interrupted;

        private FullHeap() {}

        public static void main(String[] arguments) throws Exception {
            Holdfast client = Holdfast.builder().addresses(arguments[0]).build();
            Grant kept = client.acquire("heap/kept", LONG);
            CountDownLatch working = new CountDownLatch(1);
            CountDownLatch told = new CountDownLatch(1);
            inThread(() -> client.callWithLock("heap/lost", LONG.maxHold(ofSeconds(3)), grant -> {
                grant.onLost(loss -> told.countDown());
                working.countDown();
                while (!Thread.interrupted()) {
                    LockSupport.park();
                }
                interrupted = true;
                return true;
            }));
            working.await();
            boolean interruptedInTime;
            try {
                client.withLock("heap/released", LONG, grant -> fillHeapUntilInterrupted());
            } catch (OutOfMemoryError | InternalError expected) {
                // The release may have failed.
            } finally {
                interruptedInTime = interrupted;
                ballast = null;
            }
            assertTrue(interruptedInTime, "the work was not interrupted");
            assertTrue(told.await(20, TimeUnit.SECONDS), "the listener did not run");
            client.acquireAll(List.of("heap/lost", "heap/released"), LONG.maxWait(ofSeconds(20))).close();
            kept.close();
        }

        private static void fillHeapUntilInterrupted() {
            long deadline = System.nanoTime() + 20 * Time.SECOND;
            while (!interrupted && System.nanoTime() < deadline) {
                LockSupport.parkNanos(Time.MILLI);
                for (int size = 1 << 16; size > 0; size /= 256) {
                    fillHeap(size);
                }
            }
        }

        private static void fillHeap(int size) {
            try {
                while (true) {
                    Object[] next = new Object[size];
                    next[0] = ballast;
                    ballast = next;
                }
            } catch (OutOfMemoryError expected) {
                // No more arrays of this size fit.
            }
        }
    }
}
