package holdfast.spring.boot;

import holdfast.Grant;
import org.jspecify.annotations.Nullable;

/** Gives a {@link HoldfastLock} method its grant. */
public final class CurrentLock {
    private static final ThreadLocal<@Nullable CallRecord> INNERMOST = new ThreadLocal<>();

    private CurrentLock() {}

    /**
     * Returns the grant of the innermost locked method on this thread. Leave its release to the annotation.
     *
     * @throws IllegalStateException if there is no such method
     */
    public static Grant grant() {
        CallRecord call = INNERMOST.get();
        if (call == null) {
            throw new IllegalStateException("this thread is not in a @HoldfastLock method; a call on \"this\" is not locked");
        }
        return call.grant;
    }

    static @Nullable CallRecord innermost() {
        return INNERMOST.get();
    }

    static void setInnermost(@Nullable CallRecord call) {
        INNERMOST.set(call);
    }
}
