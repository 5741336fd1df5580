package holdfast.spring.boot;

import holdfast.Event;
import io.micrometer.core.instrument.Counter;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import java.util.function.Consumer;

/** The client's meters in one registry. */
final class Meters implements Consumer<Event> {
    private final Timer acquired;
    private final Timer notAcquired;
    private final Timer holds;
    private final Counter losses;
    private final Counter failedReleases;

    Meters(MeterRegistry registry) {
        acquired = waits("acquired").register(registry);
        notAcquired = waits("not_acquired").register(registry);
        holds = Timer.builder("holdfast.lock.hold").description("Time from a grant to its release or loss").register(registry);
        losses = Counter.builder("holdfast.lock.losses").description("Locks that were lost while held").register(registry);
        failedReleases = Counter.builder("holdfast.lock.release.failures").description("Releases that failed").register(registry);
    }

    private static Timer.Builder waits(String outcome) {
        return Timer.builder("holdfast.lock.wait").description("Time that an acquire took").tag("outcome", outcome);
    }

    @Override
    public void accept(Event event) {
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
    }
}
