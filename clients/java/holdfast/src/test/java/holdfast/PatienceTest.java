package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Relay;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A wait outlasts an outage once it has reached a node, unless its limit comes first, and the log tells of that outage. */
class PatienceTest extends ServerTestBase {
    private static final String WARNING = "; still waiting";

    @Test
    void onlyWaitsThatHaveReachedANodeOutlastAnOutage() throws Exception {
        try (Logs logs = new Logs(); Relay relay = new Relay(server); Holdfast relayed = server.builder().addresses(relay.address()).build()) {
            Core core = relayed.acquire(key + "/first").hold.core;
            Grant held = other.acquire(key);
            Future<Long> block = inThread(() -> relayed.callWithLock(key, Grant::token));
            Future<Grant> cancelled = relayed.acquireAsync(key, EXTENDED);
            Future<Grant> limited = relayed.acquireAsync(key, EXTENDED.maxWait(Duration.ofHours(1)));
            awaitWaiters(3);
            relay.down();
            await("the outage", () -> relayed.status().active().isEmpty());
            skip(core, FailoverClock.FAILOVER);
            assertThrows(NoActiveException.class, () -> relayed.acquire(key)); // it is never sent
            assertTrue(cancelled.cancel(false));
            await("the warning", () -> warnings(logs, core) > 0);
            assertFalse(block.isDone());
            assertFalse(limited.isDone());
            relay.up();
            held.close();
            limited.get().close();
            assertTrue(block.get() > held.token());
            assertEquals(1, warnings(logs, core), logs.text());
            assertTrue(logs.text().contains("no active node (" + relay.address() + ": "), logs.text());
        }
    }

    @Test
    void limitThatPassesInAnOutageIsNeverReportedAsBusy() throws Exception {
        Duration limit = Duration.ofSeconds(3);
        LockOptions limited = DEFAULTS.maxWait(limit);
        try (Logs _ = new Logs(); ScriptedNode node = TryTestBase.forgetfulNode(); Holdfast waiting = TryTestBase.clientOf(node)) {
            waiting.awaitReady(Duration.ofMinutes(1));
            node.withholds = true;
            Future<?> block = inThread(() -> waiting.callWithLock("block", limited, Grant::token));
            Future<?> group = inThread(() -> waiting.acquireAll(List.of("a", "b"), limited));
            Future<Holdfast.Result<Void>> tried = inThread(() -> waiting.tryWithLock("tried", limited, TryTestBase.MUST_NOT_RUN));
            Future<?> optional = inThread(() -> waiting.tryAcquire("optional", limited));
            Future<?> lock = inThread(() -> waiting.lock("lock").tryLock(limit.toSeconds(), TimeUnit.SECONDS));
            await("the requests", () -> node.withheld.size() == 5);
            node.redirect = "";
            node.cut();
            for (Future<?> call : List.of(block, group)) {
                NotAcquiredException error = assertFails(NotAcquiredException.class, call);
                assertInstanceOf(NoActiveException.class, error.getCause());
                assertTrue(error.getMessage().contains("not granted in time: no active node (127.0.0.1:" + node.port()), error.getMessage());
            }
            TryTestBase.assertOutcome("unavailable", NotAcquiredException.class, tried.get());
            assertFails(NoActiveException.class, optional);
            assertFails(NoActiveException.class, lock);
        }
    }

    @Test
    void groupThatEndsInAnOutageReleasesItsKeysInTheBackground() throws Exception {
        try (Logs _ = new Logs(); Relay relay = new Relay(server);
                Holdfast relayed = server.builder().addresses(relay.address()).releaseRetry(Duration.ofHours(1)).build()) {
            relayed.awaitReady(Duration.ofMinutes(1));
            other.acquire(key + "/b");
            LockOptions options = DEFAULTS.lease(Duration.ofMinutes(5)).maxWait(Duration.ofSeconds(3));
            Future<Grants> group = inThread(() -> relayed.acquireAll(List.of(key, key + "/b"), options));
            await("the waiter", () -> count(server, key + "/b", "waiters_total") == 1);
            relay.down();
            await("the limit", group::isDone);
            assertInstanceOf(NoActiveException.class, assertFails(NotAcquiredException.class, group).getCause());
            relay.up();
            await("the release", () -> other.holders(key).total() == 0);
        }
    }

    @Test
    void limitThatPassesAfterAnOutageIsReportedAsBusy() throws Exception {
        try (Logs _ = new Logs(); Relay relay = new Relay(server); Holdfast relayed = server.builder().addresses(relay.address()).build()) {
            relayed.awaitReady(Duration.ofMinutes(1));
            other.acquire(key);
            Future<Optional<Grant>> waiter = inThread(() -> relayed.tryAcquire(key, DEFAULTS.maxWait(Duration.ofSeconds(5))));
            awaitWaiters(1);
            relay.down();
            await("the outage", () -> relayed.status().active().isEmpty());
            relay.up();
            assertTrue(waiter.get().isEmpty());
        }
    }

    @Test
    void redirectedWaitOutlastsItsTimeLimitAndEachOutageIsLoggedOnce() throws Exception {
        try (Logs logs = new Logs(); ScriptedNode node = TryTestBase.forgetfulNode(); Holdfast waiting = TryTestBase.clientOf(node)) {
            Core core = waiting.acquire("first").hold.core;
            for (int outage = 1; outage <= 2; outage++) {
                node.redirect = "";
                List<Call<Grant>> calls = List.of(acquire(core, "a" + outage), acquire(core, "b" + outage));
                CompletableFuture.runAsync(() -> calls.forEach(Call::start), core.loop::execute).join();
                await("the redirect", () -> waiting.status().active().isEmpty());
                skip(core, Call.OUTAGE_LIMIT);
                int expected = outage;
                await("the warning", () -> warnings(logs, core) >= expected);
                node.redirect = null;
                for (Call<Grant> call : calls) {
                    assertEquals(node.token, call.result.get().token());
                }
                assertEquals(outage, warnings(logs, core), logs.text());
                skip(core, Time.SECOND);
            }
            assertTrue(logs.text().contains("no active node (127.0.0.1:" + node.port() + ": not active)"), logs.text());
        }
    }

    @Test
    void leaderLogsNodesThatRespondButAreNotActive() throws Exception {
        try (Logs logs = new Logs(); ScriptedNode node = TryTestBase.forgetfulNode(); Holdfast leader = TryTestBase.clientOf(node)) {
            Core core = leader.acquire("first").hold.core;
            node.redirect = "";
            leader.acquireAsync("second", EXTENDED.maxWait(Duration.ZERO));
            await("the redirect", () -> leader.status().active().isEmpty());
            CompletableFuture<Boolean> led = new CompletableFuture<>();
            inThread(() -> {
                leader.lead(key, grant -> {
                    led.complete(true);
                    new Semaphore(0).acquire(); // until the client is closed
                });
                return true;
            });
            await("the warning", () -> {
                skip(core, Call.OUTAGE_LIMIT);
                return logs.text().contains("acquire \"" + key + "\": no active node");
            });
            node.redirect = null;
            assertTrue(led.get());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void groupThatHasAKeyWaitsForTheNextInSpiteOfRefusals(boolean limited) throws Exception {
        try (Logs logs = new Logs(); Relay relay = new Relay(server); Holdfast relayed = server.builder().addresses(relay.address()).build()) {
            Core core = relayed.acquire(key).hold.core;
            relay.refuse(key + "/b", Reply.UNAVAILABLE, Integer.MAX_VALUE);
            LockOptions options = limited ? DEFAULTS.maxWait(Duration.ofHours(1)) : DEFAULTS;
            Future<Grants> group = inThread(() -> relayed.acquireAll(List.of(key + "/a", key + "/b"), options));
            await("the refusal", () -> relayed.status().active().isEmpty());
            skip(core, Call.OUTAGE_LIMIT);
            await("the warning", () -> group.isDone() || warnings(logs, core) > 0);
            relay.refuse(key + "/b", Reply.UNAVAILABLE, 0);
            assertTrue(group.get().isHeld());
        }
    }

    @Test
    void nodeThatIsTooOldStillEndsTheWait() throws Exception {
        try (ScriptedNode node = TryTestBase.forgetfulNode(); Holdfast waiting = TryTestBase.clientOf(node)) {
            node.withholds = true;
            Future<Grant> waiter = waiting.acquireAsync(key, EXTENDED);
            node.withheld.take();
            await("both connections", () -> node.hellos.get() == 2);
            node.features = Welcome.LOSSLESS;
            node.cut();
            assertFails(UpgradeNeededException.class, waiter);
        }
    }

    private static Call<Grant> acquire(Core core, String key) {
        return new Acquire(core, key, LockOptions.specOf(DEFAULTS).forAcquire());
    }

    /** Advances the clock of the timeouts, at a moment when no reply is due, and then has the pool tick. */
    private static void skip(Core core, long time) {
        await("a quiet moment", () -> CompletableFuture.supplyAsync(() -> {
            boolean quiet = core.pool.connections.stream().allMatch(each -> each.isOpen() && each.pendingCount() == 0);
            if (quiet) {
                core.loop.paused -= time;
                core.pool.poll();
            }
            return quiet;
        }, core.loop::execute).join());
    }

    private static int warnings(Logs logs, Core core) {
        awaitLog(core);
        return logs.text().split(WARNING, -1).length - 1;
    }
}
