package holdfast;

/** No active node could be reached in time. */
public class NoActiveException extends HoldfastException {
    private static final long serialVersionUID = 1;

    NoActiveException(String message) {
        super(message);
    }
}
