package holdfast.shedlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.Holdfast;
import holdfast.testing.Cluster;
import java.time.Duration;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** ShedLock's own tests of a provider. */
class ShedLockSuiteTest extends AbstractExtensibleLockProviderIntegrationTest {
    private static Cluster cluster;
    private static Holdfast holdfast;

    @BeforeAll
    static void start() throws InterruptedException {
        cluster = Cluster.single();
        holdfast = cluster.builder().build();
        holdfast.acquire("warm-up").close(); // some leases are shorter than connecting and loading the classes take
    }

    @AfterAll
    static void stop() {
        if (cluster != null) {
            holdfast.close();
            cluster.close();
        }
    }

    @Override
    protected ExtensibleLockProvider getLockProvider() {
        return new HoldfastLockProvider(holdfast);
    }

    @Override
    protected void assertUnlocked(String name) {
        assertEquals(0, holders(name));
    }

    @Override
    protected void assertLocked(String name) {
        assertEquals(1, holders(name));
    }

    /** The original has a lease of 2 ms, and the client rejects a grant that arrives after its lease. */
    @Test
    @Override
    public void shouldNotBeAbleToExtendExpiredLock() {
        Duration lease = Duration.ofMillis(300);
        SimpleLock lock = getLockProvider().lock(lockConfig(LOCK_NAME1, lease, Duration.ZERO)).orElseThrow();
        sleepFor(lease.multipliedBy(2));
        assertTrue(lock.extend(Duration.ofSeconds(10), Duration.ZERO).isEmpty());
        assertUnlocked(LOCK_NAME1);
    }

    private static int holders(String key) {
        try {
            return holdfast.holders(key).list().size();
        } catch (InterruptedException e) {
            return fail(e);
        }
    }
}
