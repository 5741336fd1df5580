package holdfast;

/** A refusal by the server. Its subclasses stand for the refusals that programs usually handle. */
public class ServerException extends HoldfastException {
    private static final long serialVersionUID = 1;

    private final int code;

    /** Creates the exception, for example for a mock. */
    public ServerException(String message, int code) {
        super(message);
        this.code = code;
    }

    /** Returns the protocol's error code, such as 4 for an invalid argument or 5 for a limit. */
    public int code() {
        return code;
    }
}
