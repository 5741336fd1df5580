package holdfast;

/** Follows the holders of a key. It asks the server only while {@link #next} waits, so it need not be closed. */
public final class Follower {
    private final Core core;
    private final String key;
    private volatile long cursor;

    Follower(Core core, String key) {
        Checks.key(key);
        this.core = core;
        this.key = key;
    }

    /**
     * Returns the current holders the first time, and then waits until they differ from those last returned. It may skip states,
     * but always reaches the latest, and it waits through outages. In priority mode an earlier holder can return when a failover
     * loses a change, or when the state of another node is merged. Use it from one thread at a time.
     */
    public Holders next() throws InterruptedException {
        Query.State state = new Query(core, key, true, cursor).run();
        cursor = state.cursor();
        return state.holders();
    }
}
