package holdfast;

import java.util.concurrent.ThreadLocalRandom;

/** Times and durations inside the client are nanoseconds. */
final class Time {
    static final long MILLI = 1_000_000;
    static final long SECOND = 1000 * MILLI;

    /** No limit. It is small enough to be added to a time without overflow. */
    static final long FOREVER = Long.MAX_VALUE / 4;

    private Time() {}

    /** Converts to milliseconds, rounding up. */
    static long toMillis(long nanos) {
        return (nanos + MILLI - 1) / MILLI;
    }

    /** Varies a pause by up to 20 %, so that many clients do not act together. */
    static long jitter(long nanos) {
        return (long) (nanos * ThreadLocalRandom.current().nextDouble(0.8, 1.2));
    }
}
