package holdfast.spring.boot;

import holdfast.Event;
import io.micrometer.core.instrument.Counter;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import java.util.function.Consumer;

/**
 * Records a client's events with Micrometer. No meter is tagged by key, because the number of keys has no limit. If you build the
 * client yourself, inject this bean and call {@code observer(metrics::record)}.
 */
public final class HoldfastMetrics {
    private final Consumer<Event> meters;

    /** Registers the meters. */
    public HoldfastMetrics(MeterRegistry registry) {
        Timer acquired = waits("acquired").register(registry);
        Timer notAcquired = waits("not_acquired").register(registry);
        Timer holds = Timer.builder("holdfast.lock.hold").description("Time from a grant to its release or loss").register(registry);
        Counter losses = Counter.builder("holdfast.lock.losses").description("Locks that were lost while held").register(registry);
        Counter failedReleases = Counter.builder("holdfast.lock.release.failures").description("Releases that failed").register(registry);
        meters = event -> {
            switch (event.kind()) {
                case ACQUIRED -> acquired.record(event.duration());
                case NOT_ACQUIRED -> notAcquired.record(event.duration());
                case RELEASED -> holds.record(event.duration());
                case LOST -> {
                    holds.record(event.duration());
                    losses.increment();
                }
                case RELEASE_FAILED -> failedReleases.increment();
                default -> { }
            }
        };
    }

    HoldfastMetrics(EventBuffer buffer) {
        meters = buffer::record;
    }

    /** Updates the meters. */
    public void record(Event event) {
        meters.accept(event);
    }

    private static Timer.Builder waits(String outcome) {
        return Timer.builder("holdfast.lock.wait").description("Time that an acquire took").tag("outcome", outcome);
    }
}
