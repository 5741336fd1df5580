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
        long deadline = core.loop.now() + (spec.maxWait == Spec.UNSET ? FOREVER : spec.maxWait);
        for (int round = 0; round <= RETRIES_AFTER_LOSS; round++) {
            Grants grants = new Grants();
            try {
                grants.gather(core, sorted, spec, deadline);
                if (grants.isHeld()) {
                    return grants;
                }
            } catch (HoldfastException e) {
                grants.releaseAll();
                throw e;
            } catch (InterruptedException | RuntimeException | Error e) {
                for (int i = 0; i < grants.inOrder.size(); i++) {
                    grants.inOrder.get(i).hold.releases.decline();
                }
                throw e;
            }
            grants.releaseAll();
        }
        throw new NotAcquiredException("acquire " + sorted.size() + " keys: one was lost before the last was granted", false);
    }

    private void gather(Core core, List<String> keys, Spec spec, long deadline) throws InterruptedException {
        for (String key : keys) {
            Spec each = spec.copy();
            each.maxWait = deadline >= FOREVER ? Spec.UNSET : Math.max(0, deadline - core.loop.now());
            each.maxHold = spec.maxHold();
            each.extendWhile = Spec.ALWAYS; // while it waits for later keys
            new Acquire(core, key, each).run(inOrder::add);
        }
        inOrder.forEach(grant -> byKey.put(grant.key(), grant));
        if (spec.extendWhile == null) {
            inOrder.forEach(grant -> grant.hold.stopAutoExtend());
        }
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
        HoldfastException error = releaseAll();
        if (error != null) {
            throw error;
        }
    }

    private @Nullable HoldfastException releaseAll() {
        HoldfastException error = null;
        for (CompletableFuture<Boolean> release : startReleases()) {
            try {
                Futures.join(release);
            } catch (HoldfastException e) {
                error = error instanceof LockLostException ? error : e;
            }
        }
        return error;
    }

    private List<CompletableFuture<Boolean>> startReleases() {
        try {
            return inOrder.stream().map(grant -> grant.hold.releases.release(0)).toList();
        } catch (VirtualMachineError e) {
            for (int i = 0; i < inOrder.size(); i++) {
                inOrder.get(i).hold.releases.abandon(0);
            }
            throw e;
        }
    }
}
