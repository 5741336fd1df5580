package holdfast.spring.boot;

import holdfast.LockLostException;

/**
 * A {@link HoldfastLock} method has lost its lock, and has committed no transaction: it was rolled back, or has not run. You can retry
 * the call, unless the method has effects outside its transactions, such as a mail or a statement with auto-commit.
 *
 * <p>It neither extends nor has as its cause any of Holdfast's exceptions, so a handler or retry rule must name it.
 */
public final class RolledBackCallException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final LockLostException loss;

    /** Creates the exception, for example for a mock. */
    public RolledBackCallException(LockLostException loss) {
        super(loss.getMessage() + "; the call has committed nothing");
        this.loss = loss;
    }

    /** Returns the loss, which has the key and the reason. */
    public LockLostException loss() {
        return loss;
    }
}
