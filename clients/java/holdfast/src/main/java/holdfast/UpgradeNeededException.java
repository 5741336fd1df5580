package holdfast;

/** The nodes that the message names are too old for the call, or hold back the cluster version that it needs. */
public final class UpgradeNeededException extends ServerException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public UpgradeNeededException(String message) {
        super(message, Reply.UPGRADE_NEEDED);
    }

    static UpgradeNeededException of(String call, Welcome active, String feature) {
        return new UpgradeNeededException(call + ": upgrade the active node, " + active.node() + ", which does not support " + feature);
    }
}
