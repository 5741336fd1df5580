package holdfast;

import static holdfast.Time.FOREVER;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** The grants of several keys, which are released together. */
public final class Grants implements AutoCloseable, Iterable<Grant> {
    private static final int RETRIES_AFTER_LOSS = 3;
    private static final int MAX_AHEAD = 256; // keys that are tried together

    private final Map<String, Grant> byKey = new HashMap<>();
    private final List<Grant> inOrder = new ArrayList<>(); // which can be walked without allocation

    private Grants() {}

    /** Waits for the keys in ascending order of their bytes, as the other clients do, so that no cycle can form. */
    static Grants acquire(Core core, Collection<String> keys, Spec spec) throws InterruptedException {
        List<String> sorted = new ArrayList<>(Checks.notNull("keys", keys));
        sorted.forEach(Checks::key);
        sorted.sort(Comparator.comparing(Checks::key, Arrays::compareUnsigned));
        if (Set.copyOf(sorted).size() < sorted.size()) {
            throw Checks.invalid("keys", "a key is listed twice");
        }
        if (spec.ticket != null) {
            throw Checks.invalid("ticket", "is only for a single key");
        }
        if (!spec.resource.isEmpty()) {
            throw Checks.invalid("resource", "is only for a single key");
        }
        long deadline = core.loop.now() + (spec.maxWait == Spec.UNSET ? FOREVER : spec.maxWait);
        for (int round = 0; round <= RETRIES_AFTER_LOSS; round++) {
            Grants grants = new Grants();
            try {
                grants.gather(core, sorted, spec, deadline);
                if (grants.isHeld()) {
                    return grants;
                }
            } catch (HoldfastException e) {
                if (core.pool.status.hasActiveNode()) {
                    releaseAll(grants.inOrder);
                } else {
                    startReleases(grants.inOrder); // waiting for them would exceed the call's limit
                }
                throw e;
            } catch (InterruptedException | RuntimeException | Error e) {
                for (int i = 0; i < grants.inOrder.size(); i++) {
                    grants.inOrder.get(i).hold.releases.decline();
                }
                throw e;
            }
            releaseAll(grants.inOrder);
        }
        throw new NotAcquiredException("acquire " + sorted.size() + " keys: one was lost before the last was granted", false);
    }

    private void gather(Core core, List<String> keys, Spec spec, long deadline) throws InterruptedException {
        int ahead = MAX_AHEAD;
        while (inOrder.size() < keys.size()) {
            long wait = deadline >= FOREVER ? Spec.UNSET : Math.max(0, deadline - core.loop.now());
            new Acquire(core, keys.get(inOrder.size()), forOneKey(spec, wait)).run(inOrder::add);
            spec.reachedNode = true;
            int next = inOrder.size();
            List<String> later = keys.subList(next, Math.min(next + ahead, keys.size()));
            // Two calls that cannot wait could each take one of the keys, and both fail.
            if (later.size() > 1 && core.loop.now() < deadline) {
                tryTogether(core, later, forOneKey(spec, 0), deadline);
                ahead = Math.min(2 * (inOrder.size() - next) + 2, MAX_AHEAD); // under contention, most of a large batch is released again
            }
        }
        inOrder.forEach(grant -> byKey.put(grant.key(), grant));
        if (spec.extendWhile == null) {
            inOrder.forEach(grant -> grant.hold.stopAutoExtend());
        }
    }

    private static Spec forOneKey(Spec spec, long maxWait) {
        Spec each = spec.copy();
        each.maxWait = maxWait;
        each.extendWhile = Spec.ALWAYS; // while it waits for later keys
        return each;
    }

    /** Keeps the keys before the first that it does not get. That one is then asked for alone, which reports any error. */
    private void tryTogether(Core core, List<String> keys, Spec spec, long deadline) throws InterruptedException {
        List<Acquire> tries = keys.stream().map(key -> new Acquire(core, key, spec)).toList();
        int kept = inOrder.size() + keys.size();
        try {
            tries.forEach(Acquire::submit);
            for (Acquire attempt : tries) {
                if (!collect(attempt, deadline)) {
                    kept = Math.min(kept, inOrder.size());
                }
            }
        } finally {
            for (int i = 0; i < tries.size(); i++) {
                tries.get(i).cancel();
            }
        }
        List<Grant> surplus = inOrder.subList(kept, inOrder.size());
        releaseAll(surplus);
        surplus.clear();
    }

    /** Waits for a try, and adds its grant. Returns false if it has none. */
    private boolean collect(Acquire attempt, long deadline) throws InterruptedException {
        Parking.interruptibly(attempt.result, deadline >= FOREVER ? FOREVER : deadline + Acquire.WAIT_SLACK - attempt.core.loop.now());
        if (!attempt.result.isDone()) {
            throw attempt.timedOut("no active node (no response)");
        }
        if (!attempt.hasSucceeded()) {
            return false;
        }
        Grant grant = attempt.result.join();
        inOrder.add(grant);
        return attempt.receive(grant);
    }

    /** Returns the grant of one of the keys. */
    public Grant get(String key) {
        Grant grant = byKey.get(key);
        if (grant == null) {
            throw Checks.invalid("key", "is not one of the keys that were acquired");
        }
        return grant;
    }

    /** Returns whether all of the locks are held. */
    public boolean isHeld() {
        return inOrder.stream().allMatch(Grant::isHeld);
    }

    /** Iterates in the order in which the keys were acquired. */
    @Override
    public Iterator<Grant> iterator() {
        return Collections.unmodifiableCollection(inOrder).iterator();
    }

    /** Releases all of the locks, and then throws like {@link Grant#close}. A loss takes precedence over other errors. */
    @Override
    public void close() {
        HoldfastException error = releaseAll(inOrder);
        if (error != null) {
            throw error;
        }
    }

    private static @Nullable HoldfastException releaseAll(List<Grant> grants) {
        HoldfastException error = null;
        for (CompletableFuture<Boolean> release : startReleases(grants)) {
            try {
                Futures.join(release);
            } catch (HoldfastException e) {
                error = error instanceof LockLostException ? error : e;
            }
        }
        return error;
    }

    private static List<CompletableFuture<Boolean>> startReleases(List<Grant> grants) {
        try {
            return grants.stream().map(grant -> grant.hold.releases.release(0)).toList();
        } catch (VirtualMachineError e) {
            for (int i = 0; i < grants.size(); i++) {
                grants.get(i).hold.releases.abandon(0);
            }
            throw e;
        }
    }
}
