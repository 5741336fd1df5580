package holdfast;

/** A lock expired or was revoked before its release, so the work was not protected. */
public final class LockLostException extends HoldfastException {
    private static final long serialVersionUID = 1;

    private final String key;
    private final long token;
    private final LossReason reason;

    /** Creates the exception, for example for a mock. */
    public LockLostException(String key, long token, LossReason reason) {
        this(key, token, reason, "");
    }

    LockLostException(String key, long token, LossReason reason, String advice) {
        super("lost the lock \"" + key + "\": " + reason.description + advice);
        this.key = key;
        this.token = token;
        this.reason = reason;
    }

    /** Returns the key. */
    public String key() {
        return key;
    }

    /** Returns the fencing token of the lost grant. */
    public long token() {
        return token;
    }

    /** Returns why the lock was lost. */
    public LossReason reason() {
        return reason;
    }

    boolean isOf(Grant grant) {
        return token == grant.token() && key.equals(grant.key());
    }
}
