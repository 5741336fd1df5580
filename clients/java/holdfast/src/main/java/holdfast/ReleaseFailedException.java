package holdfast;

/**
 * A release has not been confirmed, or {@link Grant#releaseAfter} cannot promise its delay. The lock was held until the release
 * began. From {@code withLock}, it means that the work has run to its end and must not be repeated. Work that releases
 * its own grant counts as ended at that call.
 */
public final class ReleaseFailedException extends NoActiveException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public ReleaseFailedException(String message) {
        super(message);
    }
}
