package holdfast;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** Passes messages to the log and events to the observer, on a thread of their own. */
final class Events {
    private final Executor executor;
    private final @Nullable Consumer<Event> observer;

    Events(Executor executor, @Nullable Consumer<Event> observer) {
        this.executor = executor;
        this.observer = observer;
    }

    /** Looks the logger up for each message, so that a client with nothing to say does not wait for logging to start. */
    static Logger logger() {
        return System.getLogger("holdfast");
    }

    void warn(String message) {
        executor.execute(() -> logger().log(Level.WARNING, message));
    }

    void observe(Event.Kind kind, Object subject, long duration, String detail) {
        Consumer<Event> target = observer;
        if (target != null) {
            executor.execute(() -> {
                try {
                    target.accept(new Event(kind, subject.toString(), Duration.ofNanos(duration), detail));
                } catch (RuntimeException e) {
                    logger().log(Level.WARNING, "the observer has thrown an exception", e);
                }
            });
        }
    }
}
