package holdfast;

import static holdfast.Time.MILLI;

import java.util.List;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;

/** A time in which the JVM has no heap, direct memory or threads to spare. It reports each with an {@link OutOfMemoryError}. */
final class Shortage {
    private static final long PAUSE = 50 * MILLI;
    private static final int MAX_CAUSES = 8;

    private Shortage() {}

    /**
     * Loads the classes that report a loss, because loading takes memory. It also runs the initializers that the I/O thread may need
     * late, because a class whose initializer has failed is unusable for good.
     */
    static void prepare() {
        List<Class<?>> classes = List.of(OutOfMemoryError.class, VirtualMachineError.class, InterruptedException.class,
                CompletionException.class, LockSupport.class, ThreadLocalRandom.class, LossReason.class, Event.Kind.class, Request.class);
        classes.stream().map(Class::getName).toList().forEach(Shortage::initialize); // and those of streams
    }

    static void initialize(String name) {
        try {
            Class.forName(name);
        } catch (ClassNotFoundException _) {
            // A native image finds only registered classes by name. The client works without the preloading.
        }
    }

    static void pause() {
        Thread.interrupted();
        LockSupport.parkNanos(PAUSE);
    }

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
            pause();
        }
    }
}
