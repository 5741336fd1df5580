package holdfast;

/** The key is in use with other slots or in another mode. A pool is a mode. */
public final class MismatchException extends ServerException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public MismatchException(String message) {
        super(message, Reply.MISMATCH);
    }
}
