package holdfast;

import static holdfast.Time.FOREVER;

import java.time.Duration;
import java.util.Arrays;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.ObjIntConsumer;
import org.jspecify.annotations.Nullable;

/** The arguments of an acquire. It is changed only between {@link #copy} and its first use. */
final class Spec {
    static final long UNSET = -1;
    static final BooleanSupplier ALWAYS = () -> true;

    long lease; // 0 for the server's default
    long maxWait = UNSET;
    long maxHold = FOREVER;
    long holdAtLeast = UNSET;
    int slots;
    int weight = 1;
    boolean shared;
    boolean resize;
    boolean bound;
    boolean patient;
    boolean reachedNode; // with an earlier key of the same call
    boolean delaysClose;
    boolean leads;
    String resource = ""; // the pattern; empty if the key is no pool
    byte[] value = {};
    byte[] owner = {}; // empty for the client's
    byte @Nullable [] ticket;
    @Nullable Boolean autoExtend; // as the program has chosen; null leaves it to the call, which sets extendWhile
    @Nullable BooleanSupplier extendWhile; // asked before each automatic extension; null for none
    @Nullable ObjIntConsumer<Grant> onContended;
    @Nullable Consumer<Grant> onStop;

    Spec copy() {
        Spec copy = new Spec();
        copy.lease = lease;
        copy.maxWait = maxWait;
        copy.maxHold = maxHold;
        copy.holdAtLeast = holdAtLeast;
        copy.slots = slots;
        copy.weight = weight;
        copy.shared = shared;
        copy.resize = resize;
        copy.bound = bound;
        copy.patient = patient;
        copy.reachedNode = reachedNode;
        copy.delaysClose = delaysClose;
        copy.leads = leads;
        copy.resource = resource;
        copy.value = value;
        copy.owner = owner;
        copy.ticket = ticket;
        copy.autoExtend = autoExtend;
        copy.extendWhile = extendWhile;
        copy.onContended = onContended;
        copy.onStop = onStop;
        return copy;
    }

    /** Whether a key cannot be granted with both. It does not judge semaphores. */
    boolean excludes(Spec other) {
        boolean sameGrant = ticket != null && Arrays.equals(ticket, other.ticket);
        return slots <= 1 && other.slots <= 1 && !(shared && other.shared) && !sameGrant;
    }

    /** Completes and checks it for a call that also releases the lock. Such a lock is extended by default. */
    Spec forBlock() {
        return resolve(true);
    }

    /** Completes and checks it for a call that returns the grant. A lease that the program names is not extended by default. */
    Spec forAcquire() {
        if (ticket != null && isUndecided()) {
            throw Checks.invalid("ticket", "needs lease(...) or autoExtend(), because its grant can be handed on");
        }
        return resolve(lease == 0);
    }

    /** Like {@link #forAcquire}, for a call that returns a future. */
    Spec forFuture() {
        if (isUndecided()) {
            throw Checks.invalid("options", "acquireAsync needs lease(...) or autoExtend(), because a future's grant can be dropped");
        }
        return forAcquire();
    }

    private boolean isUndecided() {
        return lease == 0 && autoExtend == null;
    }

    private Spec resolve(boolean extendsByDefault) {
        boolean extended = autoExtend == null ? extendsByDefault : autoExtend;
        extendWhile = extended ? ALWAYS : null;
        check();
        return this;
    }

    /** Checks the options that depend on each other. */
    private void check() {
        if (shared && (slots > 1 || weight > 1 || resize)) {
            throw Checks.invalid("shared", "cannot be combined with slots, weight or resize: a semaphore has no shared mode");
        }
        if (weight > Math.max(slots, 1)) {
            throw Checks.invalid("weight", "is " + weight + "; must be at most slots, which is " + Math.max(slots, 1));
        }
        if (!resource.isEmpty() && (slots > 1 || shared || resize || onContended != null)) {
            throw Checks.invalid("resource", "cannot be combined with slots, weight, resize, shared or onContended");
        }
        if (holdAtLeast > 0 && resource.endsWith("*")) {
            throw Checks.invalid("holdAtLeast", "cannot be combined with a wildcard: another host would repeat the job on another resource");
        }
        if (maxHold < FOREVER && extendWhile == null) {
            throw Checks.invalid("maxHold", "needs autoExtend; without it the lease ends the lock");
        }
        if (holdAtLeast > 0 && bound) {
            throw Checks.invalid("holdAtLeast", "cannot be combined with bound: a bound lock ends with its connection");
        }
        if (holdAtLeast > maxHold) {
            throw Checks.invalid("holdAtLeast", "must be at most maxHold, which is " + Duration.ofNanos(maxHold));
        }
    }
}
