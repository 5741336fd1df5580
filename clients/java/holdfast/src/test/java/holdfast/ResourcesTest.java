package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Pools of resources. The conformance suite covers retries and old nodes. */
class ResourcesTest extends ServerTestBase {
    private static final LockOptions ANY = DEFAULTS.resource("*");

    @BeforeEach
    void addPool() {
        server.addResource(key, "a1");
        server.addResource(key, "b1");
    }

    @Test
    void oneClientHoldsSeveralResources() throws InterruptedException {
        try (Grant b = client.acquire(key, DEFAULTS.resource("b*").owner("job")); Grant a = client.acquire(key, ANY)) {
            assertEquals(List.of("b1", "a1"), List.of(b.resource(), a.resource()));
            assertEquals(List.of("b1", "a1"), client.holders(key).list().stream().map(Holder::resource).toList());
        }
    }

    @Test
    void aDisabledResourceIsGrantedAfterEnable() throws Exception {
        LockOptions named = DEFAULTS.resource("a1").holdAtLeast(Duration.ofSeconds(1));
        client.disable(key, "a1", "new battery");
        assertRefused(NotAcquiredException.class, "resource \"a1\" is disabled: new battery",
                () -> client.tryCallWithLock(key, named, Grant::resource).get());
        client.enable(key, "a1");
        assertEquals("a1", client.tryCallWithLock(key, named, Grant::resource).get());
    }

    @Test
    void aNestedWaitIsRefusedOnlyForItsOwnResource() throws InterruptedException {
        client.withLock(key, DEFAULTS.resource("a*"), _ -> {
            assertRefused(IllegalStateException.class, "already holds", () -> client.acquire(key, DEFAULTS.resource("a1")));
            assertEquals("b1", client.callWithLock(key, DEFAULTS.resource("b1"), Grant::resource));
            assertEquals("b1", client.callWithLock(key, ANY, Grant::resource));
        });
    }

    @Test
    void aLockIsReenteredOnlyWithItsPattern() {
        FencedLock a = client.lock(key, DEFAULTS.resource("a*"));
        FencedLock any = client.lock(key, ANY);
        a.lock();
        any.lock();
        client.lock(key, ANY).lock();
        assertEquals(List.of("a1", 1, "b1", 2), List.of(a.grant().resource(), a.getHoldCount(), any.grant().resource(), any.getHoldCount()));
        assertRefused(IllegalStateException.class, "already holds", () -> client.lock(key, DEFAULTS.resource("b1")).lock());
        List.of(any, any, a).forEach(FencedLock::unlock);
    }

    @Test
    void refusalsOfTheNode() {
        assertRefused(MismatchException.class, "pool", () -> client.acquire(key));
        assertRefused(ServerException.class, "server error 4", () -> client.disable(key, "c1", "why"));
    }

    @Test
    void badArguments() {
        Class<IllegalArgumentException> invalid = IllegalArgumentException.class;
        for (LockOptions options : List.of(ANY.slots(2), ANY.shared(), ANY.resize(), ANY.onContended((_, _) -> { }))) {
            assertRefused(invalid, "resource: cannot be combined", () -> client.acquire(key, options));
        }
        assertRefused(invalid, "resource: cannot be combined", () -> client.readWriteLock(key, ANY));
        assertRefused(invalid, "has 0 bytes", () -> DEFAULTS.resource(""));
        assertRefused(invalid, "cannot contain", () -> DEFAULTS.resource("*1"));
        assertRefused(invalid, "only for a single key", () -> client.acquireAll(List.of(key), ANY));
        assertRefused(invalid, "not for a leader", () -> client.lead(key, ANY, _ -> { }));
        assertRefused(invalid, "a wildcard", () -> client.tryWithLock(key, ANY.holdAtLeast(Duration.ofSeconds(1)), _ -> { }));
        assertRefused(invalid, "reason: has 0 bytes", () -> client.disable(key, "a1", ""));
        assertRefused(invalid, "cannot contain", () -> client.enable(key, "a*"));
    }

    private static void assertRefused(Class<? extends Exception> kind, String words, Executable call) {
        String message = assertThrows(kind, call).getMessage();
        assertTrue(message.contains(words), message);
    }
}
