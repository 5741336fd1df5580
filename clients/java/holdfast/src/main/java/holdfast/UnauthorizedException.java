package holdfast;

/** The auth token is missing or wrong, or does not allow the key. */
public final class UnauthorizedException extends ServerException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public UnauthorizedException(String message, int code) {
        super(message, code);
    }
}
