package holdfast.spring.boot;

import holdfast.FencedLock;
import holdfast.Grant;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** Gives a {@link HoldfastLock} method its grant. */
public final class CurrentLock {
    private static final ThreadLocal<@Nullable Held> INNERMOST = new ThreadLocal<>();

    private record Held(FencedLock lock, Grant grant, @Nullable Held outer) {}

    private CurrentLock() {}

    /**
     * Returns the grant of the innermost locked method on this thread. Leave its release to the annotation.
     *
     * @throws IllegalStateException if there is no such method
     */
    public static Grant grant() {
        Held held = INNERMOST.get();
        if (held == null) {
            throw new IllegalStateException("this thread is not in a @HoldfastLock method; a call on \"this\" is not locked");
        }
        return held.grant;
    }

    static void enter(FencedLock lock) {
        INNERMOST.set(new Held(lock, lock.grant(), INNERMOST.get()));
    }

    static void exit() {
        INNERMOST.set(Objects.requireNonNull(INNERMOST.get()).outer);
    }

    static void throwIfAnyIsLost() {
        for (Held held = INNERMOST.get(); held != null; held = held.outer) {
            held.lock.token(); // throws the loss
        }
    }
}
