package holdfast;

/** The base of the client's exceptions. No message contains an auth token, a ticket or a fencing token. */
public abstract class HoldfastException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private boolean releaseFailure;

    HoldfastException(String message) {
        super(message);
    }

    /**
     * Returns whether only a release has failed. That is so for every {@link ReleaseFailedException}, and if a release was refused
     * or the client was closed during it. It is false for a loss. For an exception from {@code withLock}, true means that its work
     * has run to its end.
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

    /**
     * Returns the exception to report if this one has ended the work under a lock. That work is not done, so a release failure
     * becomes a plain error of its kind. It is not the cause, because frameworks select a handler by the causes too.
     */
    HoldfastException ofUnfinishedWork() {
        if (!isReleaseFailure()) {
            return this;
        }
        HoldfastException error = ofSameKind("a failed release has ended the work: " + getMessage());
        error.addSuppressed(this);
        return error;
    }

    private HoldfastException ofSameKind(String message) {
        if (this instanceof ServerException refusal) {
            return ofCode(message, refusal.code());
        }
        return this instanceof ClosedException ? new ClosedException(message) : new NoActiveException(message);
    }

    /** Returns the exception for a node's error reply. */
    static HoldfastException of(String call, Reply error) {
        return ofCode(call + ": " + error.message + " (server error " + error.code + ")", error.code);
    }

    private static HoldfastException ofCode(String message, int code) {
        return switch (code) {
            case Reply.UNAUTHENTICATED, Reply.FORBIDDEN -> new UnauthorizedException(message, code);
            case Reply.MISMATCH -> new MismatchException(message);
            case Reply.UPGRADE_NEEDED -> new UpgradeNeededException(message);
            default -> new ServerException(message, code);
        };
    }
}
