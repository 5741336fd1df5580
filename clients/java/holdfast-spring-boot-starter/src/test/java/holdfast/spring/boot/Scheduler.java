package holdfast.spring.boot;

import holdfast.Holdfast;
import holdfast.spring.boot.LeaderSampleTest.Jobs;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.stereotype.Component;

/** Leads from a {@link SmartLifecycle}, so that it stops before the beans that it uses. {@code Jobs} stands for your work. */
@Component
class Scheduler implements SmartLifecycle {
    private static final Logger LOG = LoggerFactory.getLogger(Scheduler.class);
    private final Holdfast holdfast;
    private final Jobs jobs;
    private volatile ScheduledExecutorService executor;

    Scheduler(Holdfast holdfast, Jobs jobs) {
        this.holdfast = holdfast;
        this.jobs = jobs;
    }

    @Override
    public void start() {
        executor = Executors.newSingleThreadScheduledExecutor();
        executor.scheduleWithFixedDelay(this::campaign, 0, 1, TimeUnit.SECONDS); // again after a failure
    }

    private void campaign() {
        try {
            holdfast.lead("scheduler", grant -> {
                while (isRunning() && grant.isHeld()) {
                    jobs.runNext(grant.token()); // a loss or a stop interrupts it
                }
            });
        } catch (Throwable e) {
            if (isRunning()) {
                LOG.error("the scheduler has failed", e);
            }
        }
    }

    @Override
    public void stop() {
        executor.shutdownNow();
        try {
            executor.awaitTermination(10, TimeUnit.SECONDS); // lead releases the key when the work returns
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public boolean isRunning() {
        return executor != null && !executor.isShutdown();
    }
}
