package holdfast.spring.boot;

import holdfast.Event;
import io.micrometer.core.instrument.MeterRegistry;
import java.util.function.Consumer;

/**
 * Records a client's events with Micrometer. No meter is tagged by key, because the number of keys has no limit. If you build the
 * client yourself, inject this bean and call {@code observer(metrics::record)}.
 */
public final class HoldfastMetrics {
    private final Consumer<Event> meters;

    /** Registers the meters. */
    public HoldfastMetrics(MeterRegistry registry) {
        meters = new Meters(registry);
    }

    HoldfastMetrics(EventBuffer buffer) {
        meters = buffer::record;
    }

    /** Updates the meters. */
    public void record(Event event) {
        meters.accept(event);
    }
}
