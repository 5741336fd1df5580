package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** Validates arguments. Each message begins with the argument's name. */
final class Checks {
    /** The longest lease or wait that the protocol can express: about 49 days. */
    static final long MAX_WIRE_DURATION = 0xFFFF_FFFFL * MILLI;

    private static final int MAX_RESOURCE = 128;

    private Checks() {}

    static IllegalArgumentException invalid(String name, String problem) {
        return new IllegalArgumentException(name + ": " + problem);
    }

    static <T> T notNull(String name, @Nullable T value) {
        if (value == null) {
            throw new NullPointerException(name + ": must not be null");
        }
        return value;
    }

    static int range(String name, int value, int max) {
        if (value < 1 || value > max) {
            throw invalid(name, "is " + value + "; must be 1 to " + max);
        }
        return value;
    }

    /** Converts a duration of any sign, saturating at FOREVER. */
    static long nanos(String name, Duration value) {
        return Math.clamp(TimeUnit.NANOSECONDS.convert(notNull(name, value)), -FOREVER, FOREVER);
    }

    static long notNegative(String name, Duration value) {
        long nanos = nanos(name, value);
        if (nanos < 0) {
            throw invalid(name, "is " + value + "; must not be negative");
        }
        return nanos;
    }

    static long positive(String name, Duration value) {
        long nanos = nanos(name, value);
        if (nanos <= 0) {
            throw invalid(name, "is " + value + "; must be positive");
        }
        return nanos;
    }

    /** Returns a lease, rounded up to whole milliseconds. */
    static long lease(String name, Duration value) {
        long nanos = positive(name, value);
        if (nanos > MAX_WIRE_DURATION) {
            throw invalid(name, "is " + value + "; must be at most 49 days, and at most the server's HOLDFAST_MAX_LEASE");
        }
        return Time.toMillis(nanos) * MILLI;
    }

    static byte[] key(String key) {
        return label("key", key, 1, Frame.MAX_KEY);
    }

    static byte[] resource(String name) {
        byte[] bytes = label("resource", name, 1, MAX_RESOURCE);
        if (name.contains("*")) {
            throw invalid("resource", "a name cannot contain \"*\", and only the pattern of an acquire may end with it");
        }
        return bytes;
    }

    /** Accepts the name of a resource, a prefix and "*", or "*" alone. */
    static String pattern(String pattern) {
        if (!notNull("resource", pattern).equals("*")) {
            resource(pattern.endsWith("*") ? pattern.substring(0, pattern.length() - 1) : pattern);
        }
        return pattern;
    }

    /** Encodes text that may not contain control characters. */
    static byte[] label(String name, String text, int minBytes, int maxBytes) {
        byte[] bytes = utf8(name, text, minBytes, maxBytes);
        if (hasControl(text)) {
            throw invalid(name, "must not contain control characters");
        }
        return bytes;
    }

    static boolean hasControl(String text) {
        for (int i = 0; i < text.length(); i++) {
            if (text.charAt(i) < ' ' || text.charAt(i) == 0x7F) {
                return true;
            }
        }
        return false;
    }

    static byte[] utf8(String name, String text, int minBytes, int maxBytes) {
        byte[] bytes = notNull(name, text).getBytes(UTF_8);
        if (bytes.length < minBytes || bytes.length > maxBytes) {
            throw invalid(name, "has " + bytes.length + " bytes of UTF-8; must have " + minBytes + " to " + maxBytes);
        }
        if (!new String(bytes, UTF_8).equals(text)) { // Java encodes one as '?', so that different keys would be equal
            throw invalid(name, "must not contain an unpaired surrogate");
        }
        return bytes;
    }
}
