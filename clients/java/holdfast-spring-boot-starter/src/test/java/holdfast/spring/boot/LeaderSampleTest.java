package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Holdfast;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.Test;
import org.springframework.context.annotation.Import;

/** Runs the manual's {@link Scheduler}. */
class LeaderSampleTest extends ApplicationTestBase {
    /** Its first run fails. The others last until an interrupt, and then until their cleanup may end. */
    static class Jobs {
        final BlockingQueue<Long> terms = new LinkedBlockingQueue<>();
        final Semaphore cleanup = new Semaphore(0);
        private boolean failed;

        void runNext(long token) throws InterruptedException {
            if (!failed) {
                failed = true;
                throw new IllegalStateException("the first run");
            }
            terms.add(token);
            try {
                new CountDownLatch(1).await();
            } finally {
                cleanup.acquireUninterruptibly();
            }
        }
    }

    @Import({Scheduler.class, Jobs.class})
    static class Leading extends Plain {}

    @Test
    void leadsAgainAfterAFailureOrALossAndReleasesAtShutdown() throws Exception {
        try (var application = start(Leading.class, "spring.lifecycle.timeout-per-shutdown-phase=10s"); Holdfast other = server.builder().build()) {
            Jobs jobs = application.getBean(Jobs.class);
            long first = jobs.terms.take();
            jobs.cleanup.release();
            server.forceRelease("scheduler");
            assertTrue(jobs.terms.take() > first);

            var candidate = start(Leading.class);
            assertTimeoutPreemptively(Duration.ofSeconds(9), candidate::close);

            CompletableFuture<Void> stopping = CompletableFuture.runAsync(application::stop);
            await("the cleanup", jobs.cleanup::hasQueuedThreads);
            assertThrows(TimeoutException.class, () -> stopping.get(300, MILLISECONDS));
            assertEquals(1, other.holders("scheduler").total());
            jobs.cleanup.release();
            stopping.get();
            assertEquals(0, other.holders("scheduler").total());
        }
    }
}
