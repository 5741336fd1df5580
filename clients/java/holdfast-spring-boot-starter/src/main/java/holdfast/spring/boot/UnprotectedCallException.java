package holdfast.spring.boot;

import holdfast.LockLostException;

/**
 * A {@link HoldfastLock} method has lost its lock, and its work may have taken effect: it has committed a transaction, or had none that
 * could be rolled back. Another holder may have worked at the same time. <b>A retry would repeat the work.</b>
 *
 * <p>It neither extends nor has as its cause any of Holdfast's exceptions, so no retry rule for one of those matches it.
 */
public final class UnprotectedCallException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final LockLostException loss;

    /** Creates the exception, for example for a mock. */
    public UnprotectedCallException(LockLostException loss) {
        super(loss.getMessage() + "; the call may have taken effect, so a retry could repeat it");
        this.loss = loss;
    }

    /** Returns the loss, which has the key and the reason. */
    public LockLostException loss() {
        return loss;
    }
}
