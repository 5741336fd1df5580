package holdfast.spring.boot;

import holdfast.Event;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** Keeps a client's events until their receiver exists, and passes them on from then. It is thread-safe. */
final class EventBuffer {
    private static final int MAX_PENDING = 10_000; // more are dropped

    private final List<Event> pending = new ArrayList<>();
    private @Nullable Consumer<Event> receiver;

    synchronized void record(Event event) {
        if (receiver != null) {
            receiver.accept(event);
        } else if (pending.size() < MAX_PENDING) {
            pending.add(event);
        }
    }

    synchronized void forwardTo(Consumer<Event> target) {
        receiver = target;
        pending.forEach(target);
        pending.clear();
    }
}
