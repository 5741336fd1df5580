package holdfast.spring.boot;

import holdfast.Event;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Metrics;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.Ordered;

/**
 * Connects a client to the registries once the application's beans exist. The client can be created much earlier, as for an
 * advisor, and a registry that was fetched then would lack Boot's meters, filters and customizers.
 */
final class MetricsBinder implements MeterBinder, ApplicationListener<ContextRefreshedEvent>, Ordered {
    private final ApplicationContext context;
    private final List<MeterRegistry> bound = new CopyOnWriteArrayList<>();

    // Guarded by the monitor.
    private final List<Runnable> deferred = new ArrayList<>();
    private boolean refreshed;

    MetricsBinder(ApplicationContext context) {
        this.context = context;
    }

    /** Registers no meter yet, because there may be no client that feeds it. */
    @Override
    public void bindTo(MeterRegistry registry) {
        bound.add(registry);
    }

    /** Returns metrics for the bound registries. */
    HoldfastMetrics metrics() {
        return new HoldfastMetrics(bufferFor(this::registerMeters));
    }

    /** Returns a buffer whose receiver is created only when it may fetch a registry. */
    EventBuffer bufferFor(Supplier<Consumer<Event>> receiver) {
        EventBuffer buffer = new EventBuffer();
        Runnable connect = () -> buffer.forwardTo(receiver.get());
        if (!defer(connect)) {
            connect.run();
        }
        return buffer;
    }

    @Override
    public void onApplicationEvent(ContextRefreshedEvent event) {
        if (event.getApplicationContext().equals(context)) { // it also gets the events of child contexts
            takeDeferred().forEach(Runnable::run);
        }
    }

    /** The application's own listeners find the meters. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    private synchronized boolean defer(Runnable task) {
        if (!refreshed) {
            deferred.add(task);
        }
        return !refreshed;
    }

    private synchronized List<Runnable> takeDeferred() {
        refreshed = true;
        List<Runnable> tasks = List.copyOf(deferred);
        deferred.clear();
        return tasks;
    }

    /** Fetching a lazy registry makes Boot bind it. Without Actuator, nothing binds one. */
    private Consumer<Event> registerMeters() {
        MeterRegistry primary = context.getBeanProvider(MeterRegistry.class).getIfUnique(() -> Metrics.globalRegistry);
        List<MeterRegistry> registries = bound.isEmpty() ? List.of(primary) : bound;
        List<HoldfastMetrics> meters = registries.stream().map(HoldfastMetrics::new).toList();
        return event -> meters.forEach(each -> each.record(event));
    }
}
