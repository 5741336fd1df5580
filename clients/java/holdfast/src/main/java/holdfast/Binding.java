package holdfast;

import static holdfast.Time.SECOND;

import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * The evidence that a connection still carries its bound locks.
 *
 * <p>A node frees a bound lock one grace period after the connection ends, which the client may not see. A reply proves that the
 * connection was open when its request was sent, so the locks count as held for a window from then. A redirect ends the binding,
 * because a node that has stepped down still responds to pings.
 */
final class Binding {
    final Connection connection;
    private final long since;
    private final Set<Hold> holds = new HashSet<>();
    private volatile long validUntil;
    private boolean open = true;

    /** Only requests that are sent from {@code since} on count as evidence. */
    Binding(Connection connection, long since) {
        this.connection = connection;
        this.since = since;
    }

    long window() {
        return Math.max(connection.welcome.grace(), SECOND) / 5 * 4;
    }

    /** Any thread may read this. */
    long validUntil() {
        return validUntil;
    }

    boolean isOpen() {
        return open;
    }

    boolean hasHolds() {
        return !holds.isEmpty();
    }

    /** Whether the reply to {@code request}, which has just arrived, attaches a lock to this binding. */
    boolean confirms(Request request, long now) {
        return request.sent() >= since && now < validUntil;
    }

    void renew(Request answered, long now) {
        if (now >= validUntil && hasHolds()) { // a late reply does not revive them
            List.copyOf(holds).forEach(Hold::advance);
        }
        if (answered.sent() >= since) {
            validUntil = Math.max(validUntil, answered.sent() + window());
        }
    }

    void add(Hold hold) {
        holds.add(hold);
    }

    void remove(Hold hold) {
        holds.remove(hold);
    }

    /** Stops the window from moving, and has the locks reattached. */
    void close() {
        open = false;
        List.copyOf(holds).forEach(Hold::advance);
    }
}
