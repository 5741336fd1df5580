package holdfast;

import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** The reentrant locks that one thread has taken from a client. It must not refer to the thread, which is its weak key. */
final class ThreadState {
    /** The locks that the thread reenters, by key, and for a pool also by pattern. */
    final Map<String, FencedLock.Entry> locks = new HashMap<>(2);

    /** The locks that the thread knows to be lost, and has yet to unlock. */
    private final Map<String, FencedLock.Entry> lost = new HashMap<>(2);

    /** Returns the entry to which the thread's next unlock in that mode belongs, or null. */
    FencedLock.@Nullable Entry find(String key, int mode) {
        FencedLock.Entry entry = locks.get(key);
        if (entry == null || entry.counts[mode] == 0) {
            entry = lost.get(key);
        }
        return entry == null || entry.counts[mode] == 0 ? null : entry;
    }

    /** Lets the thread acquire the key afresh. The unlocks that it owes for earlier losses add up. */
    void acknowledgeLoss(String key, FencedLock.Entry entry) {
        if (!locks.remove(key, entry)) {
            return;
        }
        FencedLock.Entry earlier = lost.put(key, entry);
        if (earlier != null) {
            Arrays.setAll(entry.counts, mode -> entry.counts[mode] + earlier.counts[mode]);
        }
    }

    void remove(String key, FencedLock.Entry entry) {
        locks.remove(key, entry);
        lost.remove(key, entry);
    }

    /** Whether the thread holds a lock that keeps the ticket from being granted. */
    boolean excludes(Ticket ticket) {
        if (!ticket.spec.resource.isEmpty()) { // another pattern may have got that resource
            return locks.values().stream().anyMatch(entry -> entry.grant.hold.excludes(ticket));
        }
        FencedLock.Entry entry = locks.get(ticket.key);
        return entry != null && entry.grant.hold.excludes(ticket);
    }
}
