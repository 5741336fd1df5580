package holdfast;

/** The client has been closed. */
public final class ClosedException extends HoldfastException {
    private static final long serialVersionUID = 1;

    ClosedException(String call) {
        super(call + ": the client is closed");
    }
}
