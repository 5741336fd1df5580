package holdfast.junit;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeout;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.ClosedException;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockLostException;
import holdfast.LockOptions;
import holdfast.NoActiveException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@ExtendWith(HoldfastExtension.class)
@Execution(ExecutionMode.CONCURRENT)
@Timeout(60)
class ExtensionTest {
    private static final String KEY = "customers/a+b &é%";
    private static final Map<TestServer, Holdfast> USED = new ConcurrentHashMap<>();

    private Holdfast client;

    @BeforeEach
    void connect(TestServer server) {
        client = server.client(builder -> builder.owner("a &é"));
        USED.put(server, client);
    }

    @AfterAll
    static void everythingIsClosed() {
        USED.forEach((server, client) -> {
            assertEquals("the test server has stopped", assertThrows(IllegalStateException.class, () -> server.holders(KEY)).getMessage());
            assertThrows(ClosedException.class, () -> client.acquire(KEY));
            server.close();
        });
    }

    @RepeatedTest(3)
    void expirePassesTheKeyToTheWaiter(TestServer server) throws Exception {
        Grant first = client.tryAcquire(KEY, LockOptions.defaults().lease(Duration.ofMinutes(1)).autoExtend()).orElseThrow();
        assertEquals(List.of(new TestServer.Holder("a &é", first.token())), server.holders(KEY));
        CompletableFuture<Grant> second = server.client(builder -> builder.owner("b")).acquireAsync(KEY, LockOptions.defaults().autoExtend());
        server.awaitQueued(KEY, 1);
        server.expire(KEY);
        assertThrows(LockLostException.class, first::close);
        assertEquals(List.of(new TestServer.Holder("b", second.get().token())), server.holders(KEY));
    }

    @Test
    void outage(TestServer server) throws Exception {
        client.withLock(KEY, grant -> {
            server.startOutage();
            Holdfast other = server.client();
            assertThrows(NoActiveException.class, () -> other.tryAcquire("other"));
            assertEquals(1, server.holders(KEY).size());
            server.client().close();
            server.endOutage();
            assertTrue(other.tryAcquire("other").isPresent());
        });
        assertEquals(List.of(), server.holders(KEY));
    }

    @Test
    void errors(TestServer server) {
        assertEquals("nobody holds \"job\"", assertThrows(IllegalStateException.class, () -> server.expire("job")).getMessage());
        AssertionError timeout = assertThrows(AssertionError.class, () -> server.awaitQueued("job", 1, Duration.ofMillis(10)));
        assertEquals("0 callers wait for \"job\" after 10 ms, not 1", timeout.getMessage());
    }

    @Test
    void severalHoldersAndWaiters(TestServer server) throws Exception {
        LockOptions shared = LockOptions.defaults().shared();
        List<TestServer.Holder> readers = List.of(new TestServer.Holder("a &é", client.acquire(KEY, shared).token()),
                new TestServer.Holder("token=1", client.acquire(KEY, shared.owner("token=1")).token()));
        assertEquals(readers, server.holders(KEY));
        client.acquireAsync(KEY, LockOptions.defaults().autoExtend());
        CompletableFuture.delayedExecutor(50, MILLISECONDS).execute(() -> client.acquireAsync(KEY, LockOptions.defaults().autoExtend()));
        server.awaitQueued(KEY, 2);
        server.awaitQueued(KEY, 2, Duration.ZERO);
        server.awaitQueued(KEY, 1, Duration.ZERO);
        assertThrows(AssertionError.class, () -> server.awaitQueued(KEY, 3, Duration.ZERO));
    }

    @Test
    void endOutageWaitsForEveryOpenClient(TestServer server) throws Exception {
        client.close();
        server.startOutage();
        List<Holdfast> clients = List.of(server.client(), server.client(builder -> builder.authTokenSupplier(() -> {
            assertDoesNotThrow(() -> Thread.sleep(300)); // it connects last
            return "";
        })));
        server.endOutage();
        clients.forEach(each -> assertFalse(each.status().active().isEmpty()));
    }

    @Test
    void closeEndsAnOutageForPendingReleases(TestServer server) throws Exception {
        Grant grant = client.acquire(KEY);
        server.startOutage();
        CompletableFuture<Void> release = grant.releaseAsync();
        server.close();
        assertDoesNotThrow(() -> release.get());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void closeDoesNotWaitForALockThatIsLeft(boolean outage, TestServer server) throws Exception {
        Grant left = client.acquire(KEY, LockOptions.defaults().lease(Duration.ofMinutes(5)).delayClose());
        server.client().acquireAsync(KEY, LockOptions.defaults().autoExtend().delayClose());
        server.awaitQueued(KEY, 1);
        if (outage) {
            server.startOutage();
        }
        assertTimeout(Duration.ofSeconds(20), server::close); // a client's own close waits 30 s
        assertFalse(left.isHeld());
    }

    @Test
    void ownSettingsOverrideTheServers(TestServer server) throws Exception {
        try (TestServer second = TestServer.start()) {
            server.client(builder -> builder.addresses(second.address())).acquire(KEY);
            assertEquals(1, second.holders(KEY).size());
        }
    }

    @Test
    void threadsGetTheirOwnResponses(TestServer server) throws Exception {
        client.acquire("1");
        IntStream.range(0, 400).parallel().forEach(i -> assertEquals(i % 2, server.holders(String.valueOf(i % 2)).size()));
    }

    @Nested
    @Execution(ExecutionMode.SAME_THREAD)
    class WithOneServerForTheClass {
        private static TestServer shared;

        @BeforeAll
        static void start(TestServer server) {
            shared = server;
        }

        @RepeatedTest(2)
        void everyTestGetsIt(TestServer server) {
            assertSame(shared, server);
            assertEquals(List.of(), server.holders(KEY));
        }
    }
}
