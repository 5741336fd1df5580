package holdfast;

/** The base of the client's exceptions. No message contains an auth token, a ticket or a fencing token. */
public abstract class HoldfastException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private boolean releaseFailure;

    HoldfastException(String message) {
        super(message);
    }

    /**
     * Returns whether a release has failed, which means that the work under the lock has run. That is so for every
     * {@link ReleaseFailedException}, and if a release was refused or the client was closed during it. It is false for a loss.
     */
    public boolean isReleaseFailure() {
        return releaseFailure || this instanceof ReleaseFailedException;
    }

    /** Returns the exception that reports this error of a release. */
    HoldfastException ofRelease() {
        HoldfastException error = this instanceof NoActiveException ? new ReleaseFailedException(String.valueOf(getMessage())) : this;
        error.releaseFailure = !(this instanceof LockLostException);
        return error;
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
