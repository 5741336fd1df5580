package holdfast;

/**
 * The key was not granted in time, or an operator has removed the request from the queue. If the wait has ended during an outage,
 * the cause is a {@link NoActiveException}.
 */
public final class NotAcquiredException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** The key was granted, but the grant had ended by the time the client could run. */
    final boolean late;

    /** Creates the exception, for example for a mock. */
    public NotAcquiredException(String message) {
        this(message, false);
    }

    NotAcquiredException(String message, boolean late) {
        super(message);
        this.late = late;
    }

    /** For a call whose result would otherwise say that the key is busy. */
    void throwIfOutage() {
        if (getCause() instanceof NoActiveException) {
            throw new NoActiveException(String.valueOf(getMessage()));
        }
    }
}
