package holdfast.spring.boot;

import holdfast.Grant;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;

/** Gives a {@link HoldfastLock} method its grant. */
public final class CurrentLock {
    private static final ThreadLocal<@Nullable Grant> INNERMOST = new ThreadLocal<>();

    private CurrentLock() {}

    /**
     * Returns the grant of the innermost locked method on this thread. Leave its release to the annotation.
     *
     * @throws IllegalStateException if there is no such method
     */
    public static Grant grant() {
        Grant grant = INNERMOST.get();
        if (grant == null) {
            throw new IllegalStateException("this thread is not in a @HoldfastLock method; a call on \"this\" is not locked");
        }
        return grant;
    }

    static @Nullable Object proceedWith(Grant grant, MethodInvocation call) throws Throwable {
        Grant outer = INNERMOST.get();
        INNERMOST.set(grant);
        try {
            return call.proceed();
        } finally {
            INNERMOST.set(outer);
        }
    }
}
