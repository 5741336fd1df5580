package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Which calls extend their lock. */
class ExtensionDefaultsTest extends ServerTestBase {
    private static final LockOptions NAMED = DEFAULTS.lease(ofSeconds(3));
    private static final LockOptions OFF = DEFAULTS.autoExtend(false);
    private static final byte[] TICKET = "0123456789abcdef".getBytes(UTF_8);

    /** Runs a block whose work passes on its grant. */
    private interface Form {
        void run(Consumer<Grant> work) throws Exception;
    }

    private final CountDownLatch finished = new CountDownLatch(1);

    @Test
    void onlyANamedLeaseOrTheOptionEndsALock() throws Exception {
        try (Cluster node = Cluster.single("HOLDFAST_DEFAULT_LEASE=3s"); Holdfast holder = node.builder().build()) {
            List<Grant> extended = new ArrayList<>(plain(holder, "default", DEFAULTS));
            extended.addAll(plain(holder, "limited", DEFAULTS.maxHold(ofHours(1))));
            extended.addAll(plain(holder, "on", NAMED.autoExtend()));
            extended.addAll(blocks(holder, "default", DEFAULTS));
            extended.addAll(blocks(holder, "named", NAMED));
            extended.add(enter(work -> holder.withLock("ticket", DEFAULTS.ticket(TICKET), work::accept)));
            extended.add(holder.acquireAsync("future/on", EXTENDED).get());

            List<Grant> fixed = new ArrayList<>(plain(holder, "named", NAMED));
            fixed.addAll(plain(holder, "off", OFF));
            fixed.addAll(blocks(holder, "off", OFF));
            fixed.add(holder.acquireAsync("future/named", NAMED).get());
            fixed.add(holder.acquireAsync("future/off", OFF).get());

            await("the fixed leases to end", () -> fixed.stream().noneMatch(Grant::isHeld));
            assertEquals(List.of(), extended.stream().filter(grant -> !grant.isHeld()).toList());
        } finally {
            finished.countDown();
        }
    }

    @Test
    void queuedExtensionsAreSentInOrder() throws Exception {
        try (Grant grant = client.acquire(key, DEFAULTS.lease(ofHours(1)))) {
            List<CompletableFuture<Void>> extensions = new ArrayList<>();
            for (int i = 0; i < 100; i++) {
                extensions.add(grant.extendAsync(ofHours(1)));
            }
            extensions.add(grant.extendAsync(ofSeconds(600)));
            extensions.forEach(CompletableFuture::join);
            assertTrue(grant.remaining().compareTo(ofSeconds(600)) <= 0, grant.remaining().toString());
        }
    }

    @Test
    void grantThatCanBeDroppedOrHandedOnNeedsAChoice() throws Exception {
        LockOptions ticket = DEFAULTS.ticket(TICKET);
        for (Executable call : List.<Executable>of(() -> client.acquire(key, ticket), () -> client.tryAcquire(key, ticket),
                () -> client.acquireAsync(key, DEFAULTS))) {
            String message = assertThrows(IllegalArgumentException.class, call).getMessage();
            assertTrue(message.contains("lease(...) or autoExtend()"), message);
        }
        assertTrue(isFree());
        for (LockOptions chosen : List.of(ticket.lease(ofSeconds(60)), ticket.autoExtend(), ticket.autoExtend(false))) {
            client.acquire(key + "/" + chosen.hashCode(), chosen).close();
        }
    }

    private static List<Grant> plain(Holdfast holder, String name, LockOptions options) throws InterruptedException {
        String all = "all/" + name;
        return List.of(holder.acquire("acquire/" + name, options), holder.tryAcquire("try/" + name, options).orElseThrow(),
                holder.acquireAll(List.of(all), options).get(all));
    }

    private List<Grant> blocks(Holdfast holder, String name, LockOptions options) throws Exception {
        FencedLock view = holder.lock("view/" + name, options);
        view.lock();
        return List.of(view.grant(),
                enter(work -> holder.withLock("with/" + name, options, work::accept)),
                enter(work -> holder.tryWithLock("tryWith/" + name, options, work::accept)),
                enter(work -> holder.lead("lead/" + name, options, work::accept)),
                enter(work -> holder.withLockAsync("async/" + name, options, grant -> CompletableFuture.runAsync(() -> work.accept(grant),
                        ServerTestBase::start))));
    }

    /** Returns the grant of a block that lasts until its loss or the end of the test. */
    private Grant enter(Form form) throws Exception {
        CompletableFuture<Grant> entered = new CompletableFuture<>();
        inThread(() -> {
            form.run(grant -> {
                entered.complete(grant);
                try {
                    finished.await();
                } catch (InterruptedException lost) {
                    Thread.currentThread().interrupt();
                }
            });
            return null;
        });
        return entered.get();
    }
}
