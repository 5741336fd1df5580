package holdfast;

/** Why a lock was lost. */
public enum LossReason {
    /** Its lease has ended, by the client's clock or the server's, or is about to although it is {@linkplain LockOptions#autoExtend extended}. */
    EXPIRED("its lease expired", true),
    /** An operator has released it. */
    FORCED("an operator released it", false),
    /** Another grant has prevailed after a split brain. */
    SUPERSEDED("it was superseded after a cluster merge", false),
    /** A node has responded that the token does not hold the key, or has granted the key to this client again. */
    DENIED("the server says that it is not held", false),
    /** It was bound to a connection that failed and was not replaced in time. */
    DISCONNECTED("its connection was lost", true),
    /** {@link LockOptions#maxHold} has passed. The key stays held on the server until its release, or the end of its lease. */
    MAX_HOLD("its maximum hold has passed", true),
    /**
     * The client was closed, and the key stays held on the server until it expires. {@link Holdfast#prepareClose} and
     * {@link Holdfast#stopWorkAfter} also report it, but automatic extension then continues until the release.
     */
    CLOSED("the client was closed", false);

    final String description;
    final boolean releases; // the server may still have the grant, and the client releases it

    LossReason(String description, boolean releases) {
        this.description = description;
        this.releases = releases;
    }
}
