package holdfast;

import static holdfast.Time.MILLI;

import java.util.concurrent.locks.LockSupport;

/** A time in which the JVM has no heap, direct memory or threads to spare. It reports each with an {@link OutOfMemoryError}. */
final class Shortage {
    private static final long PAUSE = 50 * MILLI;
    private static final int MAX_CAUSES = 8;

    private Shortage() {}

    /** Whether a shortage has caused the error. The JDK wraps one that occurs while it links a lambda. */
    static boolean caused(Throwable error) {
        Throwable cause = error;
        for (int i = 0; i < MAX_CAUSES && cause != null; i++) {
            if (cause instanceof OutOfMemoryError) {
                return true;
            }
            cause = cause.getCause();
        }
        return false;
    }

    /** Runs a task, and repeats it for as long as a shortage makes it fail. */
    static void outlast(Runnable task) {
        while (true) {
            try {
                task.run();
                return;
            } catch (VirtualMachineError e) {
                if (!caused(e)) {
                    throw e;
                }
            }
            LockSupport.parkNanos(PAUSE);
        }
    }
}
