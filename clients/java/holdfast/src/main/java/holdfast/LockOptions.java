package holdfast;

import java.time.Duration;
import java.util.Arrays;
import java.util.function.Consumer;
import java.util.function.ObjIntConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The options of an acquire. They are immutable: each method returns a changed copy.
 *
 * <pre>{@code
 * LockOptions options = LockOptions.defaults().lease(Duration.ofSeconds(10)).maxWait(Duration.ofMinutes(1));
 * }</pre>
 */
public final class LockOptions {
    private static final LockOptions DEFAULTS = new LockOptions(new Spec());
    private static final int MAX_SLOTS = 0xFFFF;
    private static final int MAX_WEIGHT = 256;
    private static final int MAX_VALUE = 256;

    private final Spec spec;

    private LockOptions(Spec spec) {
        this.spec = spec;
    }

    /** Returns the options for an exclusive lock that is extended until its release. The wait has no limit, but a try does not wait. */
    public static LockOptions defaults() {
        return DEFAULTS;
    }

    /**
     * Sets the lease, which is rounded up to milliseconds; the default is the server's. For a lock that is {@linkplain
     * #autoExtend(boolean) extended}, it only says how soon a crash frees the key. A plain acquire keeps exactly this lease.
     */
    public LockOptions lease(Duration lease) {
        return with(s -> s.lease = Checks.lease("lease", lease));
    }

    /** Limits the wait in the queue. Zero means that the key is acquired only if it is free. */
    public LockOptions maxWait(Duration maxWait) {
        long nanos = Checks.notNegative("maxWait", maxWait);
        return with(s -> s.maxWait = nanos);
    }

    /** Calls {@link #autoExtend(boolean)} with true. */
    public LockOptions autoExtend() {
        return autoExtend(true);
    }

    /**
     * Sets whether the lease is extended in the background after each third of it, until the release or {@link #maxHold}. By default
     * it is, unless a call that returns a {@link Grant} names a {@link #lease}.
     *
     * <p>If the extensions fail, the lock counts as lost a sixth of the lease before its end, at most 5 s, so that the work can stop
     * in time. The key stays held until you release it or the lease ends.
     */
    public LockOptions autoExtend(boolean enabled) {
        return with(s -> s.autoExtend = enabled);
    }

    /**
     * Limits how long an extended lock is held. There is no limit by default, so work that hangs keeps its key until the process ends.
     *
     * <p>At the limit the lock counts as lost, as in an outage, and the extensions stop. The key stays held until you release it, as
     * {@code withLock} does when its work returns, or else until the lease ends.
     */
    public LockOptions maxHold(Duration maxHold) {
        return with(s -> s.maxHold = Checks.positive("maxHold", maxHold));
    }

    /**
     * Keeps the key held for that long from the grant, even if the work fails or the process crashes, so that no other host repeats
     * a scheduled job. The call does not wait for that time, and only the work's own release overrides it. Choose most of the period,
     * and set {@link #maxHold} in case the job hangs. Do not use it for a queue task with retries: the retry would find the key busy.
     *
     * <p>Only {@code tryWithLock} and {@code tryCallWithLock} accept it. It must be at most {@link #maxHold} and the server's
     * maximum lease, and the lock must not be {@link #bound}.
     */
    public LockOptions holdAtLeast(Duration time) {
        long nanos = Checks.notNegative("holdAtLeast", time) == 0 ? 0 : Checks.lease("holdAtLeast", time);
        return with(s -> s.holdAtLeast = nanos);
    }

    /** Asks for a read lock, which excludes only exclusive holders. */
    public LockOptions shared() {
        return with(s -> s.shared = true);
    }

    /** Makes the key a semaphore with that many slots. All of its users must give the same number, unless they {@link #resize}. */
    public LockOptions slots(int slots) {
        return with(s -> s.slots = Checks.range("slots", slots, MAX_SLOTS));
    }

    /** Takes several of a semaphore's slots, all at once: at most 256. */
    public LockOptions weight(int weight) {
        return with(s -> s.weight = Checks.range("weight", weight, MAX_WEIGHT));
    }

    /** Allows the number of slots to differ from that of the key's other users. */
    public LockOptions resize() {
        return with(s -> s.resize = true);
    }

    /**
     * Takes one resource of a pool, and {@link Grant#resource} says which. The pattern is a name, a prefix followed by {@code *}, or
     * {@code *} for any. It is not for semaphores, shared locks, {@link #onContended}, several keys or a leader, and a wildcard is
     * not for {@link #holdAtLeast}.
     */
    public LockOptions resource(String pattern) {
        return with(s -> s.resource = Checks.pattern(pattern));
    }

    /** Sets up to 256 bytes of text that others can read with {@link Holdfast#holders}. */
    public LockOptions value(String value) {
        return with(s -> s.value = Checks.utf8("value", value, 0, MAX_VALUE));
    }

    /**
     * Sets the label shown with this lock, such as a request ID. Any text is accepted: each control character or unpaired surrogate
     * becomes "_", and the label is cut to 255 bytes. The client's applies if it is null or empty.
     */
    public LockOptions owner(@Nullable String label) {
        return with(s -> s.owner = OwnerLabel.encode(label == null ? "" : label));
    }

    /** Has the server free the lock soon after this client's connection has ended, even if more of the lease is left. */
    public LockOptions bound() {
        return with(s -> s.bound = true);
    }

    /**
     * Sets a callback that gets the grant and the number of waiters when others wait for the key. It is a hint: a notice may be
     * dropped, and the waiters may have left.
     */
    public LockOptions onContended(ObjIntConsumer<Grant> callback) {
        return with(s -> s.onContended = Checks.notNull("onContended", callback));
    }

    /**
     * Sets the ticket, an idempotency key of 16 random bytes. An acquire with the same ticket gets the same grant, even in another
     * process. The client therefore never releases that grant in the background. A call that returns the grant also needs a
     * {@link #lease} or {@link #autoExtend(boolean)}.
     */
    public LockOptions ticket(byte[] ticket) {
        byte[] copy = Checks.notNull("ticket", ticket).clone();
        if (copy.length != Ticket.BYTES || Arrays.equals(copy, new byte[Ticket.BYTES])) {
            throw Checks.invalid("ticket", "must have 16 bytes, not all of them zero");
        }
        return with(s -> s.ticket = copy);
    }

    /**
     * Has {@link Holdfast#close} wait up to 30 s for the grant's release. The adapters set it, because a framework may close the
     * client before it has stopped the work.
     */
    public LockOptions delayClose() {
        return with(s -> s.delaysClose = true);
    }

    /**
     * Has {@link Holdfast#stopWorkAfter} pass the grant to this callback, on another thread, instead of reporting a loss. The grant stays
     * held and can be extended. It is for an adapter whose framework would stop extending a lost lock, but let its job run on.
     */
    public LockOptions onStop(Consumer<Grant> callback) {
        return with(s -> s.onStop = Checks.notNull("onStop", callback));
    }

    /** Returns a copy of the arguments, for the caller to change. */
    static Spec specOf(LockOptions options) {
        Spec spec = specWithMinHold(options);
        if (spec.holdAtLeast != Spec.UNSET) {
            throw Checks.invalid("holdAtLeast", "is only for tryWithLock and tryCallWithLock");
        }
        return spec;
    }

    /** Like {@link #specOf}, for a call that supports {@link #holdAtLeast}. */
    static Spec specWithMinHold(LockOptions options) {
        return Checks.notNull("options", options).spec.copy();
    }

    private LockOptions with(Consumer<Spec> change) {
        Spec copy = spec.copy();
        change.accept(copy);
        return new LockOptions(copy);
    }
}
