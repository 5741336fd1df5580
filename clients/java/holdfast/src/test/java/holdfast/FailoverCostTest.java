package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A visit to a lock or a call allocates a timer, so the I/O thread's allocations count its work. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class FailoverCostTest {
    private static final int LOCKS = 2000;
    private static final int BYTES_PER_REQUEST = 8 * LOCKS; // less than a copy of the locks and one of the calls

    @Test
    void redirectedRequestVisitsNoOtherLockOrCall() throws Exception {
        try (ScriptedNode n1 = new ScriptedNode("n1", "127.0.0.1", 0, "ours"); ScriptedNode n2 = new ScriptedNode("n2", "127.0.0.1", 0, "ours");
                Holdfast client = Holdfast.builder().addresses("127.0.0.1:" + n1.port()).build()) {
            Core core = client.acquire("first").hold.core;
            startAll(core, "held/").forEach(call -> call.result.join());
            n1.redirect = "127.0.0.1:" + n2.port();
            long before = allocated(core);
            startAll(core, "redirected/").forEach(call -> call.result.join());
            long perRequest = (allocated(core) - before) / LOCKS;
            await("the redirects", () -> n1.redirects.get() >= LOCKS);
            assertTrue(perRequest < BYTES_PER_REQUEST, perRequest + " bytes");
        }
    }

    /** Sends all requests before the first reply is read. */
    private static List<Acquire> startAll(Core core, String prefix) {
        Spec spec = LockOptions.specOf(LockOptions.defaults()).forAcquire();
        List<Acquire> calls = IntStream.range(0, LOCKS).mapToObj(i -> new Acquire(core, prefix + i, spec)).toList();
        core.loop.execute(() -> calls.forEach(Acquire::start));
        return calls;
    }

    private static long allocated(Core core) {
        ThreadMXBean threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
        return CompletableFuture.supplyAsync(threads::getCurrentThreadAllocatedBytes, core.loop::execute).join();
    }
}
