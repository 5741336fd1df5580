package holdfast;

import static holdfast.Time.SECOND;
import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Relay;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** An extended lock is lost before its lease ends, in an outage or at its maximum hold, and stays held until its work has stopped. */
class EarlyNoticeTest extends ServerTestBase {
    private static final LockOptions SHORT = DEFAULTS.lease(ofSeconds(3));

    @Test
    void noticeComesFirstAndFreesNothing() throws Exception {
        try (Relay relay = new Relay(server); Holdfast holder = server.builder().addresses(relay.address()).build()) {
            long began = System.nanoTime();
            Grant grant = holder.acquire(key, EXTENDED.lease(ofSeconds(9)));
            Hold hold = grant.hold;
            CompletableFuture<Long> noticed = new CompletableFuture<>();
            hold.ending.onLoss(() -> noticed.complete(hold.core.loop.now()));
            Future<Long> next = nextGrantAfter(began);
            loseByRefusal(relay, grant);
            assertTrue(noticed.get() < hold.lease.until());
            assertTrue(isKeptFromRepairs(hold));
            assertTrue(next.get() >= 9 * SECOND);
            assertEquals(LossReason.EXPIRED, assertThrows(LockLostException.class, grant::close).reason());
            assertFalse(isKeptFromRepairs(hold));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"withLock", "tryWithLock", "ticket"})
    void endOfTheWorkFreesTheKeyUnlessTheTicketIsTheCallers(String form) throws Exception {
        try (ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, "")) {
            node.leaseMillis = 3000;
            node.ignoresExtensions = true;
            try (Holdfast holder = Holdfast.builder().addresses("127.0.0.1:" + node.port()).build()) {
                Holdfast.Task<InterruptedException> work = grant -> {
                    assertThrows(InterruptedException.class, new Semaphore(0)::acquire);
                    await("the end of the lease", () -> grant.hold.core.loop.now() >= grant.hold.lease.until());
                    assertEquals(0, node.releases.get());
                };
                assertThrows(LockLostException.class, () -> {
                    switch (form) {
                        case "withLock" -> holder.withLock(key, SHORT, work);
                        case "tryWithLock" -> holder.tryWithLock(key, SHORT, work).get();
                        default -> holder.withLock(key, SHORT.ticket("0123456789abcdef".getBytes(UTF_8)), work);
                    }
                });
                await("the release", () -> form.equals("ticket") || node.releases.get() > 0);
            }
            assertEquals(form.equals("ticket") ? 0 : 1, node.releases.get());
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"withLock", "bound", "tryWithLock", "withLockAsync", "acquireAll", "lock"})
    void maximumHoldFreesTheKeyOnlyWhenTheWorkReturns(String form) throws Exception {
        LockOptions options = EXTENDED.lease(ofSeconds(600)).maxHold(Duration.ofMillis(300));
        Consumer<Grant> work = grant -> {
            while (grant.isHeld()) {
                LockSupport.parkNanos(Time.MILLI);
            }
            CompletableFuture.runAsync(grant.hold::advance, grant.hold.core.loop::execute).join();
            assertTrue(isKeptFromRepairs(grant.hold));
            assertEquals(1, CompletableFuture.supplyAsync(() -> count(server, key, "holders_total")).join()); // this thread is interrupted
        };
        try (Logs logs = new Logs()) {
            LockLostException loss = assertThrows(LockLostException.class, () -> runAs(form, options, work));
            assertEquals(LossReason.MAX_HOLD, loss.reason());
            other.acquire(key).close();
            client.close();
            assertEquals(2, logs.text().split("lost the lock \"" + key, -1).length, logs.text());
        }
    }

    private void runAs(String form, LockOptions options, Consumer<Grant> work) throws Throwable {
        switch (form) {
            case "withLock" -> client.withLock(key, options, work::accept);
            case "bound" -> client.withLock(key, options.bound(), work::accept);
            case "tryWithLock" -> client.tryWithLock(key, options.holdAtLeast(Duration.ofMillis(100)), work::accept).get();
            case "withLockAsync" -> throw assertThrows(ExecutionException.class,
                    client.withLockAsync(key, options, grant -> CompletableFuture.runAsync(() -> work.accept(grant)))::get).getCause();
            case "acquireAll" -> {
                try (Grants grants = client.acquireAll(List.of(key), options)) {
                    work.accept(grants.get(key));
                }
            }
            default -> {
                FencedLock lock = client.lock(key, options);
                lock.lock();
                work.accept(lock.grant());
                lock.unlock();
            }
        }
    }

    @Test
    void thereIsNoDefaultMaximumHold() throws Exception {
        try (ScriptedNode node = TryTestBase.forgetfulNode(); Holdfast holder = TryTestBase.clientOf(node)) {
            node.leaseMillis = (int) Duration.ofDays(20).toMillis();
            assertEquals(19, holder.acquire("plain").remaining().toDays());
            FencedLock lock = holder.lock("view");
            lock.lock();
            assertEquals(19, lock.grant().remaining().toDays());
            assertEquals(19, holder.acquireAll(List.of("group")).get("group").remaining().toDays());
            assertEquals(19, holder.acquire("limited", DEFAULTS.maxHold(Duration.ofDays(30))).remaining().toDays());
        }
    }

    @Test
    void releaseAfterTheNoticeKeepsTheMinimumHold() throws Exception {
        try (Relay relay = new Relay(server); Holdfast holder = server.builder().addresses(relay.address()).build()) {
            long began = System.nanoTime();
            var result = holder.tryWithLock(key, SHORT.holdAtLeast(ofSeconds(3)), grant -> loseByRefusal(relay, grant));
            assertTrue(result.isLost());
            assertTrue(nextGrantAfter(began).get() >= 3 * SECOND);
        }
    }

    /** A lease counts from the last response before its grant. This grant has 4 s of its 600 s left, and the margin is 5 s. */
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void grantAfterItsNoticeIsDeclined(boolean extended) throws Exception {
        try (ScriptedNode node = new ScriptedNode("n1", "127.0.0.1", 0, "");
                Holdfast holder = Holdfast.builder().addresses("127.0.0.1:" + node.port()).build()) {
            Core core = holder.acquire("first").hold.core;
            Acquire acquire = new Acquire(core, key, LockOptions.specOf(DEFAULTS.autoExtend(extended)).forAcquire());
            Reply grant = Reply.decode(ByteBuffer.allocate(24).putInt(20).put("AA".getBytes(UTF_8)).putShort((short) 0).putInt(1)
                    .putLong(node.token).putInt(600_000).flip());
            core.loop.execute(() -> {
                Connection connection = core.pool.pick();
                connection.answered = core.loop.now() - 596 * SECOND;
                acquire.handle(new Request(connection, 1, Op.ACQUIRE, connection.answered, 0), grant);
            });
            if (extended) {
                assertTrue(assertFails(NotAcquiredException.class, acquire.result).late);
                await("the release", () -> node.releases.get() == 1);
            } else {
                assertEquals(node.token, acquire.result.get().token());
            }
        }
    }

    /** Refuses the extensions until the lock is lost, and then lets any release through. */
    private void loseByRefusal(Relay relay, Grant grant) {
        CompletableFuture<LockLostException> lost = new CompletableFuture<>();
        grant.onLost(lost::complete);
        relay.refuse(key, Reply.LIMIT, Integer.MAX_VALUE);
        lost.join();
        relay.refuse(key, Reply.LIMIT, 0);
    }

    private Future<Long> nextGrantAfter(long began) {
        return other.acquireAsync(key, EXTENDED).thenApply(grant -> System.nanoTime() - began);
    }

    private boolean isKeptFromRepairs(Hold hold) {
        return CompletableFuture.supplyAsync(() -> hold.core.holds.isHeld(key), hold.core.loop::execute).join();
    }
}
