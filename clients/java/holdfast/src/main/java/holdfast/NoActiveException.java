package holdfast;

/** No active node could be reached in time. */
public class NoActiveException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public NoActiveException(String message) {
        super(message);
    }
}
