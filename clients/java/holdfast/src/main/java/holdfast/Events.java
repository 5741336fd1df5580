package holdfast;

import static holdfast.Time.SECOND;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** Passes messages to the log and events to the observer, each on a thread of its own. Any thread may use it. */
final class Events {
    private static final String LOGGER = "holdfast";
    private static final int MAX_QUEUED = 10_000; // more are dropped
    private static final long FLUSH_LIMIT = 2 * SECOND;

    private final Workers workers;
    private final @Nullable Consumer<Event> observer;
    private @Nullable LogHandlers handlers; // belongs to the log's thread; null unless java.util.logging is in use

    Events(Workers workers, @Nullable Consumer<Event> observer) {
        this.workers = workers;
        this.observer = observer;
    }

    /** Looks the logger up for each message, so that no caller waits for logging to start. */
    static Logger logger() {
        return System.getLogger(LOGGER);
    }

    void start() {
        workers.log.execute(() -> {
            Module backend = System.LoggerFinder.getLoggerFinder().getClass().getModule();
            if ("java.logging".equals(backend.getName())) {
                handlers = new LogHandlers(LOGGER);
            }
        });
    }

    void warn(String message) {
        log(Level.WARNING, message, null);
    }

    void log(Level level, String message, @Nullable Throwable thrown) {
        if (workers.log.queued() < MAX_QUEUED) {
            workers.log.execute(() -> write(level, message, thrown));
        }
    }

    private void write(Level level, String message, @Nullable Throwable thrown) {
        Logger logger = logger();
        logger.log(level, message, thrown);
        if (handlers != null && logger.isLoggable(level)) {
            handlers.publishIfRemoved(level, message, thrown);
        }
    }

    /** Waits for the messages to be written, because the JVM may halt next. */
    void flush() {
        CompletableFuture<Boolean> written = new CompletableFuture<>();
        workers.log.execute(() -> written.complete(true));
        Parking.uninterruptibly(written, FLUSH_LIMIT);
    }

    /** Runs a callback of the program on this thread. It throws nothing, so that no {@link WorkerPool} repeats it. */
    <T> void call(Consumer<T> callback, T argument) {
        try {
            callback.accept(argument);
        } catch (Throwable thrown) {
            try {
                log(Level.WARNING, "a callback has thrown an exception", thrown);
            } catch (VirtualMachineError _) {
                // There is no memory for the message.
            }
        }
    }

    void observe(Event.Kind kind, Object subject, long duration, String detail) {
        Consumer<Event> target = observer;
        if (target != null && workers.events.queued() < MAX_QUEUED) {
            workers.events.execute(() -> call(target, new Event(kind, subject.toString(), Duration.ofNanos(duration), detail)));
        }
    }
}
