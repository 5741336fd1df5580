package holdfast;

import static holdfast.Time.FOREVER;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.ObjIntConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The state of one grant: it watches the deadline, extends the lease, reattaches a bound lock, and ends exactly once.
 *
 * <p>Methods that say so are for any thread. The rest runs on the I/O thread.
 */
final class Hold {
    private static final int MAX_QUEUED_EXTENSIONS = 1024;

    final Core core;
    final Ticket ticket;
    final long token;
    final List<Integer> slotNumbers;
    final Lease lease;
    final Grant grant;
    final Ending ending = new Ending();

    private final Connection origin;
    private final long granted;
    private final AtomicBoolean releasing = new AtomicBoolean();
    private final AtomicBoolean notifying = new AtomicBoolean(); // the callback for waiters is running
    private final Deque<HoldCall> queued = new ArrayDeque<>(0);
    private volatile @Nullable Binding binding;
    private volatile @Nullable BooleanSupplier extendWhile;
    private volatile boolean releaseUncertain;
    private @Nullable HoldCall call;
    private Loop.@Nullable Timer timer;
    private long notBefore; // of the next automatic call, after an error
    private long epoch; // to be confirmed
    private long lastEpoch;
    private boolean cleanedUp;

    Hold(Core core, Ticket ticket, Reply reply, Lease lease, Connection origin) {
        this.core = core;
        this.ticket = ticket;
        this.lease = lease;
        this.origin = origin;
        token = reply.token;
        slotNumbers = reply.slotNumbers;
        granted = core.loop.now();
        extendWhile = ticket.spec.extendWhile;
        grant = new Grant(this);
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
        if (!ending.isOver()) {
            long now = core.loop.now();
            Binding current = binding;
            if (now >= lease.until()) {
                lose(lease.hasReachedMaxHold() ? LossReason.MAX_HOLD : LossReason.EXPIRED);
            } else if (current != null && now >= current.validUntil()) {
                lose(LossReason.DISCONNECTED);
            }
        }
        return !ending.isOver();
    }

    /** For any thread. Returns a new exception if the lock has been lost. */
    @Nullable LockLostException loss() {
        LossReason reason = isHeld() ? null : ending.loss();
        return reason == null ? null : new LockLostException(ticket.key, token, reason);
    }

    /** For any thread. Whether the other ticket has to wait for the end of this hold. */
    boolean excludes(Ticket other) {
        return ticket.key.equals(other.key) && ticket.spec.excludes(other.spec) && isHeld();
    }

    /** For any thread. */
    void lose(LossReason reason) {
        if (ending.lose(reason)) {
            core.loop.execute(() -> {
                cleanUp();
                core.events.warn("lost the lock \"" + ticket.key + "\": " + reason.description);
                core.events.observe(Event.Kind.LOST, ticket.key, core.loop.now() - granted, reason.name());
                if (reason.releases && ticket.generated) {
                    Release.inBackground(core, ticket, token, core.config.releaseRetry());
                }
            });
        }
    }

    /** For any thread. Only the first call reports a loss, and only one that has failed can be repeated. */
    CompletableFuture<Boolean> release(long keep) {
        isHeld();
        boolean first = ending.release();
        if (!releasing.compareAndSet(false, true)) {
            return CompletableFuture.completedFuture(false);
        }
        LockLostException loss = loss();
        if (loss != null) {
            return CompletableFuture.failedFuture(loss);
        }
        Release release = new Release(core, ticket, token, keep > 0 ? core.loop.now() + keep : 0);
        release.uncertain = releaseUncertain;
        CompletableFuture<Boolean> result = new CompletableFuture<>();
        Futures.whenDone(release.result, (value, error) -> {
            if (error != null) {
                core.events.observe(Event.Kind.RELEASE_FAILED, ticket.key, 0, String.valueOf(error.getMessage()));
            }
            if (error != null && !(error instanceof LockLostException)) {
                releaseUncertain = release.uncertain;
                releasing.set(false);
            }
            Futures.settle(result, value, error);
        });
        return core.loop.execute(() -> startRelease(release, first)) ? result : CompletableFuture.failedFuture(closed("release"));
    }

    private void startRelease(Release release, boolean first) {
        if (call != null && call.request != null) {
            release.follow(call.request);
        }
        cleanUp();
        if (first) {
            core.events.observe(Event.Kind.RELEASED, ticket.key, core.loop.now() - granted, "");
        }
        release.start();
    }

    /** For any thread. Gives up a grant that the program has not received. */
    void decline() {
        releasing.set(true);
        if (ending.release()) {
            core.loop.execute(() -> {
                cleanUp();
                Release.decline(core, ticket, token, origin);
            });
        }
    }

    /** For any thread. */
    CompletableFuture<Boolean> extend(long length) {
        Extension extension = new Extension(this, length, false);
        boolean accepted = core.loop.execute(() -> enqueue(extension));
        return accepted ? extension.result : CompletableFuture.failedFuture(ending.isOver() ? endError() : closed("extend"));
    }

    void enqueue(Extension extension) {
        if (!isHeld()) {
            extension.fail(endError());
        } else if (queued.size() >= MAX_QUEUED_EXTENSIONS) {
            extension.fail(new ServerException(extension.name() + ": too many extensions are pending", Reply.LIMIT));
        } else if (extension.admitEarly()) {
            queued.add(extension);
            advance();
        }
    }

    /** For any thread. */
    void stopAutoExtend() {
        extendWhile = null;
    }

    private ClosedException closed(String verb) {
        return new ClosedException(verb + " \"" + ticket.key + "\"");
    }

    private HoldfastException endError() {
        return Objects.requireNonNullElseGet(loss(), () -> new ReleasedException(ticket.key));
    }

    /** Checks the deadlines, starts the call that is due, and sets the timer for the next. */
    void advance() {
        if (!isHeld()) {
            cleanUp();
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
            long due = Math.min(lease.until(), current == null ? FOREVER : current.validUntil());
            Loop.cancel(timer);
            timer = core.loop.at(call == null ? Math.min(due, nextAutomaticCall()) : due, this::advance);
        }
    }

    private @Nullable HoldCall nextCall(long now) {
        if (needsReattach() && now >= notBefore) {
            return new Reattach(this);
        }
        if (!queued.isEmpty() || now < nextAutomaticCall()) {
            return queued.poll();
        }
        BooleanSupplier wanted = extendWhile;
        if (wanted == null || !wanted.getAsBoolean()) {
            stopAutoExtend();
            return null;
        }
        return new Extension(this, lease.length, true);
    }

    private long nextAutomaticCall() {
        return Math.max(notBefore, needsReattach() ? 0 : extendWhile == null ? FOREVER : lease.renewAt());
    }

    private boolean needsReattach() {
        return ticket.spec.bound && (boundConnection() == null || epoch != 0);
    }

    void onCallFinished(HoldCall finished, boolean succeeded) {
        if (finished == call) {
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
        if (callback != null && notifying.compareAndSet(false, true)) {
            core.callBack(() -> {
                try {
                    callback.accept(grant, waiters);
                } finally {
                    notifying.set(false);
                }
            });
        }
    }

    private void cleanUp() {
        if (cleanedUp) {
            return;
        }
        cleanedUp = true;
        extendWhile = null;
        Loop.cancel(timer);
        Binding current = binding;
        if (current != null) {
            current.remove(this);
        }
        if (call != null) {
            call.fail(endError());
        }
        while (!queued.isEmpty()) {
            queued.remove().fail(endError());
        }
        core.holds.remove(this);
    }
}
