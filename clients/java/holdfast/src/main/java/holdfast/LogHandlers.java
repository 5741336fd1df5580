package holdfast;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.logging.ConsoleHandler;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import org.jspecify.annotations.Nullable;

/**
 * The handlers that java.util.logging had for the client's logger. That framework's shutdown hook removes all handlers, and Spring
 * Boot removes its bridge, before the program closes the client. The console and the bridges to other frameworks still work then.
 */
final class LogHandlers {
    private final Logger logger;
    private List<Handler> remembered;

    LogHandlers(String name) {
        logger = Logger.getLogger(name);
        remembered = current();
        // The first message loads the time zones. In a shortage that fails, and leaves them unusable for the whole JVM.
        new SimpleFormatter().format(new LogRecord(Level.WARNING, ""));
    }

    /** Publishes a message that has just been logged, if the logger had no handler left for it. */
    void publishIfRemoved(System.Logger.Level level, String message, @Nullable Throwable thrown) {
        List<Handler> current = current();
        if (!current.isEmpty() || !logger.getUseParentHandlers()) {
            remembered = current;
            return;
        }
        LogRecord entry = new LogRecord(level == System.Logger.Level.ERROR ? Level.SEVERE : Level.WARNING, message);
        entry.setLoggerName(logger.getName());
        entry.setThrown(thrown);
        if (remembered.stream().anyMatch(handler -> handler.isLoggable(entry))) {
            remembered.forEach(handler -> handler.publish(entry));
        } else if (!remembered.isEmpty()) { // a log file has been closed
            new ConsoleHandler().publish(entry);
        }
    }

    private List<Handler> current() {
        List<Handler> handlers = new ArrayList<>();
        for (Logger each = logger; each != null; each = each.getUseParentHandlers() ? each.getParent() : null) {
            Collections.addAll(handlers, each.getHandlers());
        }
        return handlers;
    }
}
