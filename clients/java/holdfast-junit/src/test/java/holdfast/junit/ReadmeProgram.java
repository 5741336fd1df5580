package holdfast.junit;

import holdfast.NotAcquiredException;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.util.concurrent.CountDownLatch;

/**
 * The reader's program around the README's samples. It runs each in a thread of its own, and prints its events after the name of its
 * class. The work lasts until the standard input ends, or fails at once with {@code -Dfail=true}.
 */
public class ReadmeProgram {
    private static final PrintStream OUT = System.out;
    private static final CountDownLatch INPUT_ENDED = new CountDownLatch(1);

    public static void main(String[] samples) throws Exception {
        System.setOut(new PrintStream(OUT) {
            @Override
            public void println(String line) { // the work of the first sample
                work();
            }
        });
        for (String sample : samples) {
            new Thread(() -> run(sample), sample).start();
        }
        System.in.readAllBytes();
        INPUT_ENDED.countDown();
    }

    protected static void writeReport(long token) {
        work();
    }

    protected static void writeInvoice(long token) {
        work();
    }

    protected static void sync(long token) {
        work();
    }

    protected static void schedule(long token) {
        work();
        throw new IllegalStateException("the schedule has ended"); // or the leader's loop would never end
    }

    protected static void respond(int status) {
        report(Integer.toString(status));
    }

    private static void run(String sample) {
        try {
            Method main = Class.forName(sample).getDeclaredMethod("main", String[].class);
            main.setAccessible(true);
            main.invoke(null, (Object) new String[0]);
            report("returned");
        } catch (ReflectiveOperationException e) {
            report(e.getCause().getClass().getSimpleName());
        }
    }

    private static void work() {
        report("work");
        if (Boolean.getBoolean("fail")) {
            throw new NotAcquiredException("an inner lock is busy");
        }
        try {
            INPUT_ENDED.await();
        } catch (InterruptedException e) {
            report("interrupted");
        }
    }

    private static void report(String event) {
        OUT.println(Thread.currentThread().getName() + " " + event);
    }
}
