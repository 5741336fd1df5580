package holdfast;

import static holdfast.Time.SECOND;

import java.util.ArrayDeque;
import java.util.Deque;

/**
 * Remembers the last second of a connection whose node can lose data in a crash. If the connection fails, the next active node
 * may still have those locks and queue positions, so they are released again.
 */
final class Repair {
    private static final int MAX_ENTRIES = 8192;
    private static final long RELEASE_RETRY = 30 * SECOND;

    /** A finished release of {@code token}, or a finished acquire if that is 0. */
    private record Entry(long time, Ticket ticket, long token) {}

    private final Core core;
    private final Deque<Entry> entries = new ArrayDeque<>();
    private long forgotten = -1; // acquires up to this time need no repair

    Repair(Core core) {
        this.core = core;
    }

    /** Records the final reply to an acquire, or to the release of a token other than 0. */
    static void record(Request request, Ticket ticket, long token) {
        Connection connection = request.connection();
        if (ticket.generated && !connection.welcome.has(Welcome.LOSSLESS)) {
            connection.repair.add(ticket, token, connection.answered);
        }
    }

    private void add(Ticket ticket, long token, long answered) {
        while (!entries.isEmpty() && (entries.size() >= MAX_ENTRIES || entries.getFirst().time < answered - SECOND)) {
            entries.removeFirst();
        }
        entries.add(new Entry(core.loop.now(), ticket, token));
    }

    /** The node has stepped down, and has passed on its state. */
    void forgetAcquires() {
        forgotten = core.loop.now();
    }

    /** {@code answered} ends the last second, because a reply can arrive long after a crash. */
    void start(long answered) {
        for (Entry entry : entries) {
            Ticket ticket = entry.ticket;
            if (entry.time < answered - SECOND) {
                continue;
            }
            if (entry.token != 0) {
                // If the node has lost a later grant of ours too, the old one is all that keeps others out.
                core.holds.whenNotHeld(ticket.key, () -> Release.inBackground(core, ticket, entry.token, RELEASE_RETRY));
            } else if (entry.time > forgotten && !core.holds.isHeld(ticket.key)) {
                new Withdrawal(core, ticket, false).start();
            }
        }
        entries.clear();
    }
}
