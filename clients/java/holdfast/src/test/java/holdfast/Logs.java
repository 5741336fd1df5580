package holdfast;

import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;

/** Collects what the client logs, with stack traces, in place of printing it. */
final class Logs extends Handler implements AutoCloseable {
    private final Logger logger = Logger.getLogger("holdfast");
    private final Queue<String> lines = new ConcurrentLinkedQueue<>();

    Logs() {
        logger.addHandler(this);
        logger.setUseParentHandlers(false);
    }

    String text() {
        return String.join("", lines);
    }

    @Override
    public void publish(LogRecord entry) {
        lines.add(new SimpleFormatter().format(entry));
    }

    @Override
    public void flush() {}

    @Override
    public void close() {
        logger.setUseParentHandlers(true);
        logger.removeHandler(this);
    }
}
