package holdfast;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;

/** The client's grants, by key. */
final class Holds {
    private static final int MAX_DEFERRED = 4096; // per key

    private static final class Entry {
        final Set<Hold> holds = new LinkedHashSet<>(2);
        final List<Runnable> deferred = new ArrayList<>();
    }

    /** The acquires whose grants have arrived, but are not holds yet. */
    final Set<Acquire> postponed = new LinkedHashSet<>();

    private final Map<String, Entry> byKey = new HashMap<>();
    private final List<Hold> all = new ArrayList<>(); // which can be walked without allocation
    private final List<Runnable> awaitingClose = new ArrayList<>();
    private int delayingClose;
    private volatile int count;

    void add(Hold hold) {
        if (hold.index < 0) {
            all.add(hold);
            hold.index = all.size() - 1;
            count = all.size();
            if (hold.ticket.spec.delaysClose) {
                delayingClose++;
            }
        }
        byKey.computeIfAbsent(hold.ticket.key, key -> new Entry()).holds.add(hold);
    }

    void remove(Hold hold) {
        retire(hold);
        Entry entry = byKey.get(hold.ticket.key);
        if (entry != null && entry.holds.remove(hold) && entry.holds.isEmpty()) {
            byKey.remove(hold.ticket.key);
            entry.deferred.forEach(Runnable::run);
        }
    }

    /** Stops counting the hold. Its key stays {@linkplain #isHeld held} until {@link #remove}, so that no {@link Repair} frees it. */
    void retire(Hold hold) {
        if (hold.index < 0) {
            return;
        }
        Hold last = all.getLast();
        last.index = hold.index;
        all.set(last.index, last);
        all.removeLast();
        hold.index = -1;
        count = all.size();
        if (hold.ticket.spec.delaysClose) {
            delayingClose--;
            runAwaitingClose();
        }
    }

    /** For any thread. */
    int count() {
        return count;
    }

    List<Hold> list() {
        return List.copyOf(all);
    }

    /** Reports the losses that are due, without allocation. */
    void checkDeadlines() {
        for (int i = 0; i < all.size(); i++) {
            all.get(i).loseIfDue();
        }
    }

    boolean isHeld(String key) {
        return byKey.containsKey(key);
    }

    /**
     * Returns the holds that no server would grant together with a new one. A server that does not know them can do that, for example
     * after a restart without a journal. Two grants of a semaphore are not compared, nor those of different resources of a pool.
     */
    List<Hold> conflicts(Ticket ticket, Reply grant) {
        Entry entry = byKey.get(ticket.key);
        if (entry == null) {
            return List.of();
        }
        // Those that are held do not conflict with each other, so a grant that fits one of them fits all.
        return entry.holds.stream().filter(old -> !old.ending.isOver()) // isHeld could remove it from the set
                .filter(old -> old.resource.isEmpty() || grant.resource.isEmpty() || old.resource.equals(grant.resource))
                .takeWhile(old -> !old.canShareKeyWith(ticket.spec, grant.token)).toList();
    }

    /** Runs a task now, or when the client has stopped holding the key. */
    void whenNotHeld(String key, Runnable task) {
        Entry entry = byKey.get(key);
        if (entry == null) {
            task.run();
        } else if (entry.deferred.size() < MAX_DEFERRED) {
            entry.deferred.add(task);
        }
    }

    /** Runs a task now, or when the last hold that delays a close has ended. */
    void whenNoneDelaysClose(Runnable task) {
        awaitingClose.add(task);
        runAwaitingClose();
    }

    private void runAwaitingClose() {
        while (delayingClose == 0 && !awaitingClose.isEmpty()) {
            awaitingClose.removeFirst().run();
        }
    }

    /** Handles a notice of a loss, or of waiters. */
    void onPush(Reply push) {
        postponed.forEach(acquire -> acquire.keep(push));
        deliver(push);
    }

    /** Passes a notice to the holds of its grant. */
    void deliver(Reply push) {
        Entry entry = byKey.get(push.key);
        if (entry == null) {
            return;
        }
        for (Hold hold : entry.holds.stream().filter(h -> h.token == push.token).toList()) {
            if (push.op == Op.CONTENDED) {
                hold.onContended(push.waiters);
            } else {
                hold.lose(switch (push.reason) {
                    case Reply.EXPIRED -> LossReason.EXPIRED;
                    case Reply.FORCED -> LossReason.FORCED;
                    case Reply.SUPERSEDED -> LossReason.SUPERSEDED;
                    default -> LossReason.DENIED;
                });
            }
        }
    }

    /** Ends the selected holds, and leaves their keys held on the server. */
    void close(Predicate<Hold> selected) {
        for (Entry entry : List.copyOf(byKey.values())) {
            for (Hold hold : entry.holds.stream().filter(selected).toList()) {
                entry.deferred.clear();
                hold.lose(LossReason.CLOSED);
            }
        }
    }
}
