package holdfast;

import static holdfast.testing.Cluster.await;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.testing.Cluster;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.HexFormat;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** An auth token is revoked while its client holds one key and waits for another. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class RevocationTest {
    private static final LockOptions LONG = LockOptions.defaults().lease(ofSeconds(600));

    @TempDir
    private Path files;
    private final Semaphore disconnections = new Semaphore(0);
    private volatile String token = "holdfast_old";
    private Cluster node;
    private Holdfast operator;
    private Holdfast client;
    private Grant held;
    private Grant blocker;
    private Future<Grant> waiter;

    @BeforeEach
    void holdAndWait() throws Exception {
        node = Cluster.single("HOLDFAST_AUTH_TOKEN=" + Cluster.TOKEN, "HOLDFAST_TOKENS_FILE=" + allowOnly(token));
        operator = node.builder().build();
        client = node.builder().authTokenSupplier(() -> token).patient(true).releaseRetry(ofSeconds(1))
                .observer(event -> disconnections.release(event.kind() == Event.Kind.DISCONNECTED ? 1 : 0)).build();
        held = client.acquire("held", LONG);
        blocker = operator.acquire("busy", LONG);
        waiter = client.acquireAsync("busy", LockOptions.defaults().autoExtend());
        awaitWaiters(1);
    }

    @AfterEach
    void stop() {
        if (node != null) {
            client.close();
            operator.close();
            node.close();
        }
    }

    @Test
    void callsFailButTheLockLastsAndItsReleaseContinues() throws Exception {
        revoke();
        assertEquals(Reply.UNAUTHENTICATED, ServerTestBase.assertFails(UnauthorizedException.class, waiter).code());
        assertFalse(assertThrows(UnauthorizedException.class, () -> client.tryAcquire("free")).isReleaseFailure());
        assertTrue(held.isHeld());
        assertTrue(assertThrows(UnauthorizedException.class, held::close).isReleaseFailure());
        assertEquals(1, operator.holders("held").total());
        token = "holdfast_new";
        await("the release", () -> operator.holders("held").total() == 0);
    }

    @Test
    void clientWithTheNextTokenKeepsItsLockAndItsQueuePosition() throws Exception {
        Future<Grant> later = operator.acquireAsync("busy", LockOptions.defaults().autoExtend());
        awaitWaiters(2);
        token = "holdfast_new";
        revoke();
        held.extend(ofSeconds(700));
        blocker.close();
        assertTrue(waiter.get().isHeld());
        assertFalse(later.isDone());
    }

    @Test
    void requestThatCrossesTheRevocationIsRepeated() throws Exception {
        try (ScriptedNode scripted = new ScriptedNode("n1", "127.0.0.1", 0, "");
                Holdfast own = Holdfast.builder().addresses("127.0.0.1:" + scripted.port()).build()) {
            scripted.refusals.add("auth: auth token \"app\" is limited to keys starting with \"it is revoked\"");
            assertEquals(Reply.FORBIDDEN, assertThrows(UnauthorizedException.class, () -> own.acquire("job")).code());
            assertTrue(own.acquire("other").isHeld());
            assertEquals(0, scripted.ended.get());
            scripted.refusals.add("auth: auth token \"app\" is revoked");
            assertTrue(own.acquire("job").isHeld());
            await("the end of the refused connection", () -> scripted.ended.get() > 0);
        }
    }

    private void revoke() throws Exception {
        allowOnly("holdfast_new");
        node.reload(0);
        disconnections.acquire();
    }

    private Path allowOnly(String allowed) throws Exception {
        String hash = HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(allowed.getBytes(UTF_8)));
        return Files.writeString(files.resolve("tokens"), "{\"name\":\"app\",\"scopes\":[\"lock\"],\"sha256\":\"" + hash + "\"}\n");
    }

    private void awaitWaiters(int count) {
        await(count + " waiters", () -> ServerTestBase.count(node, "busy", "waiters_total") == count);
    }
}
