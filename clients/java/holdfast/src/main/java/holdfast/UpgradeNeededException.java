package holdfast;

/** The nodes that the message names are too old for this client or for the call. */
public final class UpgradeNeededException extends ServerException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public UpgradeNeededException(String message) {
        super(message, Reply.UPGRADE_NEEDED);
    }
}
