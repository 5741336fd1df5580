package holdfast;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A pool loses no task, whatever the others do. */
@Timeout(value = 30, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class WorkerPoolTest {
    private final WorkerPool ordered = new WorkerPool("ordered", 1);
    private final BlockingQueue<String> done = new LinkedBlockingQueue<>();

    @AfterEach
    void stop() {
        ordered.shutdown();
    }

    @Test
    void taskIsRepeatedAfterAShortageAndIsNotOvertaken() throws Exception {
        AtomicInteger tries = new AtomicInteger();
        ordered.execute(() -> {
            if (tries.incrementAndGet() <= 2) {
                throw tries.get() == 1 ? new OutOfMemoryError() : new InternalError(new OutOfMemoryError());
            }
            done.add("first");
            Thread.currentThread().interrupt();
        });
        ordered.execute(() -> done.add("second, interrupted: " + Thread.interrupted()));
        ordered.shutdown(); // at which a larger pool grows
        assertEquals(List.of("first", "second, interrupted: false"), List.of(done.take(), done.take()));
    }

    @Test
    void threadThatCannotStartOrDiesIsReplaced() {
        AtomicInteger threads = new AtomicInteger();
        ordered.factory = task -> {
            if (threads.incrementAndGet() == 1) {
                throw new OutOfMemoryError("unable to create native thread");
            }
            Thread thread = Workers.daemons("ordered").newThread(task);
            thread.setUncaughtExceptionHandler((dead, error) -> { });
            return thread;
        };
        ordered.execute(() -> {
            throw new StackOverflowError();
        });
        ordered.execute(() -> done.add("next"));
        await("the next task", () -> {
            ordered.poll();
            return done.contains("next");
        });
    }

    @Test
    void blockedTasksHoldUpNoneAfterTheShutdown() throws Exception {
        WorkerPool pool = new WorkerPool("blocked", 2);
        Semaphore gate = new Semaphore(0);
        for (int i = 0; i < 5; i++) {
            pool.execute(gate::acquireUninterruptibly);
        }
        pool.execute(() -> done.add("before"));
        pool.shutdown();
        assertEquals("before", done.take());
        pool.execute(gate::acquireUninterruptibly);
        pool.execute(() -> done.add("after"));
        assertEquals("after", done.take());
        gate.release(6);
    }
}
