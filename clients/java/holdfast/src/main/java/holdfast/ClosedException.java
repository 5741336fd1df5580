package holdfast;

import org.jspecify.annotations.Nullable;

/** The client has been closed. If it has closed itself after an internal error, that is the cause. */
public final class ClosedException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public ClosedException(String message) {
        super(message);
    }

    ClosedException(String call, @Nullable Throwable cause) {
        super(call + (cause == null ? ": the client is closed" : ": the client has closed itself after " + cause));
        if (cause != null) {
            initCause(cause);
        }
    }
}
