package holdfast;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/** From when the client's time limits count. */
class DeadlineTest extends ServerTestBase {
    @Test
    void workDoesNotStartOnALostLock() throws Exception {
        Grant grant = client.acquire(key);
        revoke(grant);
        AtomicBoolean started = new AtomicBoolean();
        assertThrows(LockLostException.class, () -> Scopes.run(grant, held -> started.getAndSet(true)));
        assertFalse(started.get());
    }

    @Test
    void aWaitWithoutAResponseIsAnOutage() throws Exception {
        Duration never = Duration.ofMinutes(10);
        try (Cluster node = Cluster.single(); Holdfast waiter = node.builder().ping(never, never).build()) {
            waiter.acquire(key).close();
            node.freeze(0);
            Exception error = assertThrows(NotAcquiredException.class, () -> waiter.acquire(key, DEFAULTS.maxWait(Duration.ofSeconds(1))));
            node.thaw(0);
            assertInstanceOf(NoActiveException.class, error.getCause());
        }
    }

    @Test
    void anExtensionTimesOutBehindAnAutomaticOne() throws Exception {
        try (Cluster node = Cluster.single(); Holdfast holder = node.builder().build()) {
            Grant grant = holder.acquire(key, DEFAULTS.lease(Duration.ofMinutes(10)));
            node.killAll();
            grant.hold.core.loop.execute(() -> grant.hold.enqueue(new Extension(grant.hold, grant.hold.lease.length, Extension.Kind.AUTOMATIC)));
            assertThrows(NoActiveException.class, () -> grant.extend(Duration.ofMinutes(20)));
            assertTrue(grant.isHeld());
        }
    }
}
