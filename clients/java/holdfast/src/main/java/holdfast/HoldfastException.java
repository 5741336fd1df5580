package holdfast;

/** The base of the client's exceptions. No message contains an auth token, a ticket or a fencing token. */
public abstract class HoldfastException extends RuntimeException {
    private static final long serialVersionUID = 1;

    HoldfastException(String message) {
        super(message);
    }

    /** Returns the exception for a node's error reply. */
    static HoldfastException of(String call, Reply error) {
        String message = call + ": " + error.message + " (server error " + error.code + ")";
        return switch (error.code) {
            case Reply.UNAUTHENTICATED, Reply.FORBIDDEN -> new UnauthorizedException(message, error.code);
            case Reply.MISMATCH -> new MismatchException(message);
            case Reply.UPGRADE_NEEDED -> new UpgradeNeededException(message);
            default -> new ServerException(message, error.code);
        };
    }
}
