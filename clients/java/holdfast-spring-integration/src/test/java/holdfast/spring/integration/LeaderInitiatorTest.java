package holdfast.spring.integration;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.testing.Cluster;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

/** Spring's own leader election, with its default timing, on a Raft cluster. */
class LeaderInitiatorTest {
    private static final String ROLE = "leader";
    private static final Duration LEASE = Duration.ofSeconds(6);

    /** One instance of an application, with a client of its own. */
    private static final class Instance extends DefaultCandidate implements AutoCloseable {
        final AtomicInteger revocations = new AtomicInteger();
        final Holdfast holdfast;
        final HoldfastLockRegistry registry;
        final LockRegistryLeaderInitiator initiator;
        volatile long token;

        Instance(Cluster cluster, String name) {
            super(name, ROLE);
            holdfast = cluster.builder().build();
            registry = new HoldfastLockRegistry(holdfast, "", LockOptions.defaults().lease(LEASE));
            initiator = new LockRegistryLeaderInitiator(registry, this);
        }

        @Override
        public void onGranted(Context context) {
            token = registry.obtain(ROLE).token();
        }

        @Override
        public void onRevoked(Context context) {
            revocations.incrementAndGet();
        }

        boolean leads() {
            return initiator.getContext().isLeader();
        }

        @Override
        public void close() {
            initiator.destroy();
            holdfast.close();
        }
    }

    @Test
    void leadershipSurvivesAFailoverAndMovesAfterALossOrAStop() throws InterruptedException {
        try (Cluster cluster = Cluster.raft(); Instance a = new Instance(cluster, "a"); Instance b = new Instance(cluster, "b")) {
            a.initiator.start();
            Cluster.await("a to lead", () -> a.token > 0);
            b.initiator.start();

            cluster.killActive();
            Thread.sleep(LEASE.plusSeconds(1).toMillis()); // only an extension by the next active node keeps the lock this long
            assertTrue(a.leads());
            assertEquals(0, a.revocations.get());
            assertEquals(0, b.token);

            // The instance that has lost the lock can win it again, because the other one is not always in the queue.
            for (int losses = 1; b.token == 0; losses++) {
                assertTrue(losses <= 10, "b never became the leader");
                long lost = a.token;
                int expected = losses;
                cluster.forceRelease(ROLE);
                Cluster.await("a to step down", () -> a.revocations.get() == expected);
                Cluster.await("a new leader", () -> Math.max(a.token, b.token) > lost);
            }
            assertTrue(b.token > a.token);
            assertFalse(a.leads());

            cluster.restartAll();
            cluster.killActive();
            b.initiator.stop(); // while the cluster has no active node
            Cluster.await("a to lead again", () -> a.token > b.token);
            assertTrue(a.leads());
            assertFalse(b.leads());
        }
    }
}
