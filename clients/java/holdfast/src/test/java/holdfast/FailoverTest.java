package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.io.BufferedReader;
import java.io.PrintWriter;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Nodes that die or freeze, and a client that is paused. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class FailoverTest {
    private static final LockOptions BOUND = LockOptions.defaults().lease(ofSeconds(9)).bound().autoExtend();
    private static final Duration PAUSE = ofSeconds(3);

    @ParameterizedTest
    @CsvSource({"raft, kill", "raft, freeze", "priority, kill", "priority, freeze"})
    void holdersAndWaitersSurvive(String mode, String fault) throws Exception {
        String grace = "HOLDFAST_REATTACH_GRACE=10s"; // for slow machines
        String[] settings = fault.equals("freeze") ? new String[] {grace, Cluster.NOTICES_SILENCE} : new String[] {grace};
        try (Cluster cluster = mode.equals("raft") ? Cluster.raft(settings) : Cluster.priority(settings);
                Holdfast direct = cluster.builder().build();
                Holdfast relayed = cluster.builder().addresses(cluster.address((cluster.active() + 2) % 3)).build()) {
            List<Grant> grants = List.of(direct.acquire("a", BOUND), relayed.acquire("b", BOUND));
            List<Future<Grant>> waiters = List.of(relayed.acquireAsync("a", BOUND), direct.acquireAsync("b", BOUND));
            for (Grant grant : grants) {
                await("the waiter", () -> ServerTestBase.count(cluster, grant.key(), "waiters_total") == 1);
            }
            if (fault.equals("kill")) {
                cluster.killActive();
            } else {
                cluster.freeze(cluster.active());
            }
            long failed = System.nanoTime();
            for (Grant grant : grants) {
                await("an extension by the next node", () -> !grant.isHeld()
                        || System.nanoTime() + grant.remaining().toNanos() > failed + SECONDS.toNanos(9) + MILLISECONDS.toNanos(100));
                await("reattachment", () -> !grant.isHeld()
                        || !Objects.toString(cluster.get("/v1/lock?key=" + grant.key()), "\"connected\":false")
                                .contains("\"connected\":false"));
            }
            for (int i = 0; i < grants.size(); i++) {
                assertFalse(waiters.get(i).isDone());
                grants.get(i).close();
                try (Grant next = waiters.get(i).get()) {
                    assertTrue(next.token() > grants.get(i).token());
                }
            }
            assertEquals(0, direct.holders("a").total() + relayed.holders("b").total());
        }
    }

    @Test
    void boundLockSurvivesARestartWithAJournal() throws Exception {
        try (Cluster node = Cluster.single("HOLDFAST_REATTACH_GRACE=10s");
                Holdfast client = node.builder().build();
                Grant grant = client.acquire("key", BOUND)) {
            node.killAll();
            node.restartAll();
            grant.extend(ofSeconds(30));
            assertEquals(grant.token(), client.holders("key").list().get(0).token());
        }
    }

    @Test
    void restartWithoutAJournalLosesTheLock() throws Exception {
        try (Cluster node = Cluster.single("HOLDFAST_JOURNAL=off"); Holdfast client = node.builder().build()) {
            Grant grant = client.acquire("key", BOUND);
            node.killAll();
            node.restartAll();
            await("the loss", () -> !grant.isHeld());
            assertThrows(LockLostException.class, grant::close);
        }
    }

    /** The node is frozen for longer than the client, so only the client's clock can report the loss, and a ping is unanswered. */
    @Test
    void pauseCountsAgainstTheLeaseButNotAgainstTheNode() throws Exception {
        try (Cluster node = Cluster.single()) {
            Process child = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                    "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), Paused.class.getName(), node.address(0))
                    .redirectError(ProcessBuilder.Redirect.DISCARD).start();
            try (BufferedReader output = child.inputReader(UTF_8); PrintWriter input = new PrintWriter(child.outputWriter(UTF_8), true)) {
                assertEquals("held true", output.readLine());
                node.freeze(0);
                input.println();
                assertEquals("sent", output.readLine());
                Cluster.pause(child);
                Thread.sleep(PAUSE.toMillis() + 200);
                input.println();
                Cluster.signal(child, "CONT");
                assertEquals("held false", output.readLine());
                node.thaw(0);
                assertEquals("released, timeouts 0", output.readLine());
            } finally {
                child.destroyForcibly();
            }
        }
    }

    /** The program that is paused. Its lease and its timeouts are shorter than the pause. */
    static final class Paused {
        private Paused() {}

        public static void main(String[] arguments) throws Exception {
            AtomicInteger timeouts = new AtomicInteger();
            try (Holdfast client = Holdfast.builder().addresses(arguments[0]).ping(ofMillis(20), PAUSE).releaseRetry(PAUSE)
                    .observer(event -> timeouts.addAndGet(event.detail().contains("ping") ? 1 : 0)).build()) {
                Grant released = client.acquire("long");
                Grant extended = client.acquire("short", LockOptions.defaults().lease(PAUSE).autoExtend());
                System.out.println("held " + extended.isHeld());
                System.in.read();
                Future<Void> release = released.releaseAsync();
                Thread.sleep(100); // for a ping
                System.out.println("sent");
                System.in.read();
                System.out.println("held " + extended.isHeld());
                release.get();
                client.holders("long");
                System.out.println("released, timeouts " + timeouts.get());
            }
        }
    }
}
