package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.SECOND;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.ObjIntConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The state of one grant: it watches the deadline, extends the lease, reattaches a bound lock, and ends exactly once.
 *
 * <p>Methods that say so are for any thread. The rest runs on the I/O thread.
 */
final class Hold {
    private static final int MAX_QUEUED_EXTENSIONS = 1024;
    private static final long DELIVERY_LIMIT = SECOND; // after which a grant is extended only once its caller has it

    final Core core;
    final Ticket ticket;
    final long token;
    final long granted; // when the grant arrived
    final List<Integer> slotNumbers;
    final String resource; // empty if the key is no pool
    final Lease lease;
    final Grant grant;
    final Releases releases;
    final Ending ending = new Ending();

    /** Whether the program has the grant. */
    volatile boolean received;

    /** Whether its release has found that it was lost. */
    volatile boolean releaseDenied;

    /** Its position in {@link Holds}, or -1. */
    int index = -1;

    private final String cluster;
    private final String instance; // of the node that has granted it
    private final Runnable advance = this::advance;
    private volatile boolean notifying; // the callback for waiters is running
    private final List<HoldCall> queued = new ArrayList<>(0);
    private volatile @Nullable Binding binding;
    private volatile @Nullable BooleanSupplier extendWhile;
    private volatile boolean autoExtends; // unlike extendWhile, it outlasts the hold
    private @Nullable HoldCall call;
    private Loop.@Nullable Timer timer;
    private long notBefore; // of the next automatic call, after an error
    private long epoch; // to be confirmed
    private long lastEpoch;
    private boolean unconfirmed; // a notice of its loss may have been dropped

    Hold(Core core, Ticket ticket, Reply reply, Lease lease, Connection origin) {
        this.core = core;
        this.ticket = ticket;
        this.lease = lease;
        token = reply.token;
        slotNumbers = reply.slotNumbers;
        resource = reply.resource;
        granted = core.loop.now();
        cluster = origin.cluster;
        instance = origin.welcome.instance();
        extendWhile = ticket.spec.extendWhile;
        autoExtends = extendWhile != null;
        grant = new Grant(this);
        releases = new Releases(this, origin);
    }

    void start(Request answered, Reply reply) {
        ticket.heldToken = token;
        core.holds.add(this);
        if (ticket.spec.bound) {
            bind(answered.connection().binding, reply.epoch);
        }
        advance();
    }

    /** For any thread. It reads the clock, so it is right even if the I/O thread is behind, and it never turns true again. */
    boolean isHeld() {
        if (!ending.isOver() && loseIfDue()) {
            wake();
        }
        return !ending.isOver();
    }

    /** For any thread, even without memory. Returns whether it has ended the hold, which then needs an {@link #advance}. */
    boolean loseIfDue() {
        long now = core.loop.now();
        long lostAt = lease.lostAt(autoExtends);
        if (now >= lostAt) {
            return ending.lose(lease.reasonAt(lostAt));
        }
        Binding current = binding;
        return current != null && now >= current.validUntil() && ending.lose(LossReason.DISCONNECTED);
    }

    /** For any thread. Returns a new exception if the lock has been lost, or the hold dismissed. */
    @Nullable LockLostException loss() {
        isHeld();
        LossReason reason = ending.reported();
        return reason == null ? null : lossFor(reason);
    }

    /** For any thread. */
    LockLostException lossFor(LossReason reason) {
        boolean unextended = reason == LossReason.EXPIRED && !autoExtends;
        String advice = unextended ? "; use LockOptions.autoExtend() to keep it while the work runs" : "";
        LockLostException loss = new LockLostException(ticket.key, token, reason, advice);
        if (reason == LossReason.CLOSED && core.loop.failure() != null) {
            loss.initCause(core.loop.failure());
        }
        return loss;
    }

    /** For any thread. Whether the other ticket has to wait for the end of this hold. A wildcard never equals a resource. */
    boolean excludes(Ticket other) {
        return ticket.key.equals(other.key) && resource.equals(other.spec.resource) && ticket.spec.excludes(other.spec) && isHeld();
    }

    /** For any thread. Whether the node belongs to the cluster that has granted it, or is the node that has. */
    boolean isFrom(Welcome node) {
        return Expectation.lastSeen(cluster, instance).check(node) == null;
    }

    /** Whether a server can hold this grant together with that one. */
    boolean canShareKeyWith(Spec other, long otherToken) {
        boolean sameGrant = other.ticket != null && token == otherToken;
        return sameGrant || (ticket.spec.shared && other.shared) || (ticket.spec.slots > 1 && other.slots > 1);
    }

    /** Whether a grant that arrives now is older than this one. A lower token alone may come from another server. */
    boolean hasOvertaken(long otherToken, long earliest) {
        return otherToken < token && earliest <= granted && isHeld();
    }

    /** Ends the hold because its key was granted again, unless it has expired. It then needs an {@link #advance}. */
    void displace() {
        if (!loseIfDue()) {
            ending.lose(LossReason.DENIED);
        }
    }

    /** For any thread. Whether the program is told of a loss, which interrupts its work. */
    boolean reportsLoss() {
        return ending.reported() != null;
    }

    /** For any thread. Whether it was lost, even if only its release has shown that. */
    boolean wasLost() {
        return reportsLoss() || releaseDenied;
    }

    /** For any thread. */
    void lose(LossReason reason) {
        if (ending.lose(reason)) {
            wake();
        }
    }

    /** For any thread. Has the I/O thread run {@link #advance}. */
    void wake() {
        core.post(advance);
    }

    long age() {
        return core.loop.now() - granted;
    }

    @Nullable Request requestInFlight() {
        return call == null ? null : call.request;
    }

    /** For any thread. */
    CompletableFuture<Boolean> extend(long length) {
        return extend(length, Extension.Kind.SET);
    }

    /** For any thread. */
    CompletableFuture<Boolean> extend(long length, Extension.Kind kind) {
        Extension extension = new Extension(this, length, kind);
        boolean accepted = core.loop.execute(() -> enqueue(extension));
        return accepted ? extension.result : CompletableFuture.failedFuture(ending.isOver() ? endError() : core.closed(extension.name()));
    }

    void enqueue(Extension extension) {
        if (extension == call || queued.contains(extension) || extension.result.isDone()) { // the loop has repeated this task
            return;
        }
        if (!grant.isHeld()) {
            extension.fail(endError());
        } else if (queued.size() >= MAX_QUEUED_EXTENSIONS) {
            extension.fail(new ServerException(extension.name() + ": too many extensions are pending", Reply.LIMIT));
        } else if (extension.admitEarly()) {
            queued.add(extension);
            advance();
        }
    }

    boolean autoExtends() {
        return autoExtends;
    }

    /** For any thread. */
    void stopAutoExtend() {
        autoExtends = false;
        extendWhile = null;
    }

    private HoldfastException endError() {
        return Objects.requireNonNullElseGet(loss(), () -> new ReleasedException(ticket.key));
    }

    /** Checks the deadlines, starts the call that is due, and sets the timer for the next. */
    void advance() {
        if (!isHeld()) {
            releases.settle();
            return;
        }
        long now = core.loop.now();
        HoldCall next = call == null ? nextCall(now) : null;
        if (next != null) {
            call = next;
            next.start();
        }
        if (!ending.isOver()) {
            Binding current = binding;
            long due = Math.min(lease.lostAt(autoExtends), current == null ? FOREVER : current.validUntil());
            Loop.cancel(timer);
            timer = core.loop.at(call == null ? Math.min(due, nextAutomaticCall()) : due, advance);
        }
    }

    /** Resumes after a shortage, which may have ended any step halfway. */
    void recover() {
        releases.recover();
        unconfirmed = true;
        if (call != null && call.result.isDone()) {
            call = null;
        } else if (call != null) {
            call.start();
        }
        advance();
    }

    private @Nullable HoldCall nextCall(long now) {
        if (needsReattach() && now >= notBefore) {
            return new Reattach(this);
        }
        if (!queued.isEmpty() || now < nextAutomaticCall()) {
            return queued.isEmpty() ? null : queued.removeFirst();
        }
        BooleanSupplier wanted = extendWhile;
        if (wanted == null || !wanted.getAsBoolean()) {
            stopAutoExtend();
            return null;
        }
        if (!received && age() > DELIVERY_LIMIT) {
            notBefore = now + Call.RETRY_PAUSE;
            return null;
        }
        unconfirmed = false;
        return new Extension(this, lease.length, Extension.Kind.AUTOMATIC);
    }

    private long nextAutomaticCall() {
        long renewAt = unconfirmed ? 0 : lease.renewAt();
        return Math.max(notBefore, needsReattach() ? 0 : extendWhile == null ? FOREVER : renewAt);
    }

    private boolean needsReattach() {
        return ticket.spec.bound && (boundConnection() == null || epoch != 0);
    }

    void onCallFinished(HoldCall finished, boolean succeeded) {
        if (finished.equals(call)) {
            call = null;
            notBefore = succeeded ? 0 : core.loop.now() + Call.RETRY_PAUSE;
            advance();
        } else {
            queued.remove(finished);
        }
    }

    /** Returns the connection that carries a bound lock, or null. */
    @Nullable Connection boundConnection() {
        Binding current = binding;
        return current != null && current.isOpen() && current.connection.isOpen() ? current.connection : null;
    }

    /** A node has confirmed the grant, which moves a bound lock to that connection. */
    void confirm(Request answered, Reply reply) {
        Binding next = answered.connection().binding;
        if (ticket.spec.bound && next.confirms(answered, core.loop.now())) {
            bind(next, reply.epoch);
        }
    }

    private void bind(Binding next, long offeredEpoch) {
        Binding previous = binding;
        if (previous != null && previous != next) {
            previous.remove(this);
            lastEpoch = 0;
        }
        next.add(this);
        binding = next;
        // With the caller's ticket, another process may still rely on the previous leader.
        epoch = ticket.generated && offeredEpoch != lastEpoch ? offeredEpoch : 0;
    }

    /** Returns the epoch to confirm on the bound connection, or 0. */
    long takeEpoch() {
        lastEpoch = boundConnection() == null ? 0 : epoch;
        epoch = 0;
        return lastEpoch;
    }

    void onContended(int waiters) {
        ObjIntConsumer<Grant> callback = ticket.spec.onContended;
        if (callback != null && !notifying && ending.loss() == null) {
            WorkerPool.Job job = core.workers.callbacks.prepare(() -> {
                core.events.call(held -> callback.accept(held, waiters), grant);
                notifying = false;
            });
            notifying = true;
            job.submit();
        }
    }

    /** Tells the program that a shutdown has reached its time limit. */
    void stopWork() {
        if (!isHeld()) {
            return;
        }
        Consumer<Grant> callback = ticket.spec.onStop;
        if (callback == null) {
            ending.dismiss();
        } else {
            core.workers.callbacks.execute(() -> core.events.call(callback, grant));
        }
    }

    /** Stops whatever keeps a hold that has ended alive. */
    void stopCalls() {
        extendWhile = null;
        Loop.cancel(timer);
        Binding current = binding;
        if (current != null) {
            current.remove(this);
        }
        if (call != null) {
            call.fail(endError());
        }
        for (HoldCall waiting : List.copyOf(queued)) {
            waiting.fail(endError());
        }
    }
}
