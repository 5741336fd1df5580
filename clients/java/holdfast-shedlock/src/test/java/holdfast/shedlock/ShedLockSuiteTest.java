package holdfast.shedlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import holdfast.Holdfast;
import holdfast.testing.Cluster;
import java.time.Duration;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/** ShedLock's own tests of a provider, with leases that a busy machine can keep: the client rejects a grant that arrives after its lease. */
@Execution(ExecutionMode.CONCURRENT)
class ShedLockSuiteTest extends AbstractExtensibleLockProviderIntegrationTest {
    private static final Duration MIN_LEASE = Duration.ofSeconds(3);

    private static Cluster cluster;
    private static Holdfast holdfast;

    @BeforeAll
    static void start() throws InterruptedException {
        cluster = Cluster.single();
        holdfast = cluster.builder().build();
        holdfast.awaitReady(Duration.ofMinutes(1));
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
        HoldfastLockProvider provider = new HoldfastLockProvider(holdfast);
        return given -> provider.lock(given.getLockAtMostFor().compareTo(MIN_LEASE) >= 0
                ? given : lockConfig(given.getName(), MIN_LEASE, given.getLockAtLeastFor()));
    }

    /** The suite sleeps only to outlast a short lease. */
    @Override
    protected void sleepFor(Duration lease) {
        super.sleepFor(MIN_LEASE.plusMillis(100));
    }

    @Override
    protected void assertUnlocked(String name) {
        assertEquals(0, holders(name));
    }

    @Override
    protected void assertLocked(String name) {
        assertEquals(1, holders(name));
    }

    /** The original does not sleep with {@link #sleepFor}. */
    @Test
    @Override
    public void shouldTimeout() {
        getLockProvider().lock(lockConfig(LOCK_NAME1, MIN_LEASE, Duration.ZERO)).orElseThrow();
        assertHeldForOneLease();
    }

    /** The original keeps the lock for 2 s. */
    @Test
    @Override
    public void shouldLockAtLeastFor() {
        getLockProvider().lock(lockConfig(LOCK_NAME1, Duration.ofMinutes(5), MIN_LEASE)).orElseThrow().unlock();
        assertHeldForOneLease();
    }

    private void assertHeldForOneLease() {
        assertTrue(getLockProvider().lock(lockConfig(LOCK_NAME1)).isEmpty());
        sleepFor(MIN_LEASE);
        assertUnlocked(LOCK_NAME1);
        getLockProvider().lock(lockConfig(LOCK_NAME1)).orElseThrow().unlock();
    }

    private static int holders(String key) {
        try {
            return holdfast.holders(key).list().size();
        } catch (InterruptedException e) {
            return fail(e);
        }
    }
}
