package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;

/**
 * Counts the time for a failover once for all calls, from the loss of the active node. An idle client never confirms a node that
 * another has named as active, so the loss of that counts too. A reply's redirect does not name one here: its call confirms the node.
 */
final class FailoverClock {
    /** How long a failover may take before a call fails because no node can be reached. */
    static final long FAILOVER = 5500 * MILLI;

    private static final long BELIEVED = SECOND; // a named node that is lost sooner was never active

    private final Loop loop;
    private long lostAt = -FOREVER;
    private String named = "";
    private long namedAt;

    FailoverClock(Loop loop) {
        this.loop = loop;
    }

    /** When the latest failover should be over. */
    long end() {
        return lostAt + FAILOVER;
    }

    void restart() {
        lostAt = loop.running();
    }

    /** A welcome or a push has named the active node, or none if {@code node} is empty. */
    void onNamed(String node) {
        onRedirect(node);
        if (named.isEmpty()) {
            named = node;
            namedAt = loop.running();
        }
    }

    /** A node that is not active points to {@code target}, which may be empty. */
    void onRedirect(String target) {
        if (!target.equals(named)) {
            loseNamed();
        }
    }

    void onDisconnected(String node) {
        if (node.equals(named)) {
            loseNamed();
        }
    }

    /** A node is known to be active. */
    void onConfirmed() {
        named = "";
    }

    private void loseNamed() {
        if (!named.isEmpty() && loop.running() - namedAt >= BELIEVED) {
            restart();
        }
        named = "";
    }
}
