package holdfast;

import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import org.jspecify.annotations.Nullable;

/** The base of the client's exceptions. No message contains an auth token, a ticket or a fencing token. */
public abstract class HoldfastException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private boolean releaseFailure;
    private transient @Nullable Hold released; // whose release has failed

    HoldfastException(String message) {
        super(message);
    }

    /**
     * Returns whether only a release has failed. That is so for every {@link ReleaseFailedException}, and if a release was refused
     * or the client was closed during it. It is false for a loss. For an exception from {@code withLock}, true means that its work
     * has run to its end, or has itself released the lock.
     */
    public boolean isReleaseFailure() {
        return releaseFailure || this instanceof ReleaseFailedException;
    }

    /** Returns the exception that reports this error of the hold's release. */
    HoldfastException ofRelease(Hold hold) {
        HoldfastException error = this instanceof NoActiveException ? new ReleaseFailedException(String.valueOf(getMessage())) : this;
        error.releaseFailure = !(this instanceof LockLostException);
        error.released = hold;
        return error;
    }

    /**
     * Returns the exception to report if {@code thrown} has ended the work under {@code hold}. After the failed release of another
     * lock that work is not done, so the failure becomes a plain error of its kind, also inside the exception of a {@code join}
     * or {@code get}. The original is not the cause, because frameworks select a handler by the causes too.
     */
    static Exception ofWork(Exception thrown, Hold hold) {
        boolean joined = thrown.getClass() == CompletionException.class;
        boolean wrapped = joined || thrown.getClass() == ExecutionException.class;
        Throwable error = wrapped ? thrown.getCause() : thrown;
        if (!(error instanceof HoldfastException failure) || !failure.isReleaseFailure() || failure.released == hold) {
            return thrown;
        }
        HoldfastException plain = failure.ofSameKind("a failed release has ended the work: " + failure.getMessage());
        plain.addSuppressed(failure);
        if (!wrapped) {
            return plain;
        }
        Exception wrapper = joined ? new CompletionException(plain) : new ExecutionException(plain);
        for (Throwable suppressed : thrown.getSuppressed()) {
            wrapper.addSuppressed(suppressed);
        }
        return wrapper;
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

    static HoldfastException ofCode(String message, int code) {
        return switch (code) {
            case Reply.UNAUTHENTICATED, Reply.FORBIDDEN -> new UnauthorizedException(message, code);
            case Reply.MISMATCH -> new MismatchException(message);
            case Reply.UPGRADE_NEEDED -> new UpgradeNeededException(message);
            default -> new ServerException(message, code);
        };
    }
}
