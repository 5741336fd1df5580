package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Acquires a key. However it fails, it leaves neither a grant nor a queue position behind. */
final class Acquire extends Call<Grant> {
    static final long WAIT_SLACK = SECOND; // for the node's own timeout to arrive
    private static final long CRASH_LOOP = 250 * MILLI;
    private static final long NOTICE_TIMEOUT = 100 * MILLI;
    static final String NOT_REENTRANT = "this thread already holds the key, and only a FencedLock reenters a FencedLock";

    /** A grant whose lease counts from {@code start}, with the notices about it that have arrived since. */
    private record Postponed(Request answered, Reply reply, long start, List<Reply> pushes) {}

    private final Ticket ticket;
    private final Spec spec;
    private final long began;
    private final long deadline;
    private List<Hold> enclosing = List.of(); // the caller's blocks of other clients, which may lead to the same cluster
    private boolean nested; // it has failed because one of them does
    private int drops;
    private long droppedAt; // when the last of them was counted
    private @Nullable Postponed postponed;
    private @Nullable Runnable delivery; // of the grant that has arrived
    private Loop.@Nullable Timer expiry; // of a limited wait in an outage

    Acquire(Core core, String key, Spec spec) {
        super(core);
        this.spec = spec;
        ticket = new Ticket(key, spec);
        began = core.loop.now();
        deadline = began + (spec.maxWait == Spec.UNSET ? FOREVER : spec.maxWait);
    }

    @Override
    String name() {
        return "acquire \"" + ticket.key + "\"";
    }

    @Override
    void checkCaller() {
        if (deadline < FOREVER) {
            return;
        }
        if (waitsForCaller()) {
            throw new IllegalStateException(name() + ": " + NOT_REENTRANT);
        }
        enclosing = Block.ofOtherClients(core, ticket);
    }

    @Override
    RuntimeException forCaller(HoldfastException error) {
        return nested ? new IllegalStateException(error.getMessage()) : error;
    }

    /** Like {@link #run}, but even a limited wait for the calling thread's own lock fails at once. */
    Grant runForBlock() throws InterruptedException {
        if (deadline < FOREVER && waitsForCaller()) {
            throw notAcquired(NOT_REENTRANT);
        }
        return run();
    }

    /** A campaign ends, and so does a try for a grant that delays a close, as ShedLock makes for each run of a job. */
    @Override
    boolean endsAtPrepareClose() {
        return spec.leads || (spec.delaysClose && spec.maxWait == 0);
    }

    private boolean waitsForCaller() {
        return Block.excludes(core, ticket) || core.thread().excludes(ticket);
    }

    @Override
    boolean isPatient() {
        return hasReachedQueue() || (deadline >= FOREVER && (spec.patient || core.config.patient()));
    }

    /** A request with an uncertain outcome has reached a node, which may keep its queue position through the outage. */
    private boolean hasReachedQueue() {
        return spec.maxWait != 0 && (uncertain || spec.reachedNode);
    }

    /** Whether it gives up early in an outage that has outlasted a failover, as a try does. */
    private boolean failsFast() {
        return deadline < FOREVER && !hasReachedQueue() && !core.pool.hasRoute();
    }

    private long remainingWait() {
        return Math.max(0, deadline - core.loop.now());
    }

    @Override
    long outageLimit() {
        long dialAndReply = core.pool.dialAllowance() + WAIT_SLACK;
        return Math.max(Math.clamp(remainingWait(), FailoverClock.FAILOVER, OUTAGE_LIMIT), dialAndReply);
    }

    @Override
    long overdueAt() {
        if (!failsFast()) {
            return giveUpAt();
        }
        long ownTime = Math.max(core.pool.dialAllowance(), Math.min(spec.maxWait, OUTAGE_LIMIT));
        return Math.min(Math.max(core.pool.failover.end(), searchStart + ownTime), giveUpAt());
    }

    @Override
    void onParked() {
        if (failsFast()) {
            core.pool.dialAfresh();
        }
    }

    @Override
    boolean isBarred() {
        return core.pool.clusterCheck.isRefused();
    }

    @Override
    void limitSearch() {
        super.limitSearch();
        if (deadline < FOREVER && hasReachedQueue()) {
            Loop.cancel(expiry);
            expiry = core.loop.at(deadline, () -> fail(timedOut(describeOutage())));
        }
    }

    @Override
    void sendTo(Connection connection) {
        if (!enclosing.isEmpty() && enclosing.stream().anyMatch(outer -> outer.isFrom(connection.welcome) && outer.isHeld())) {
            nested = true;
            fail(notAcquired("this thread already holds the key through another client"));
            return;
        }
        Loop.cancel(expiry);
        long wait = remainingWait();
        Frame frame = ticket.acquire(wait, core.random());
        if (wait == 0 && !hasReachedQueue()) {
            send(connection, frame);
        } else { // the lease will count from the last ping
            sendWaiting(connection, frame, Math.min(SECOND, leaseAt(connection) / 3), wait + WAIT_SLACK,
                    () -> fail(timedOut("no active node (" + connection.address + ": no response)")));
        }
    }

    private long leaseAt(Connection connection) {
        return spec.lease != 0 ? spec.lease : connection.welcome.defaultLease();
    }

    @Override
    void handle(Request answered, Reply reply) {
        if (reply.status == Reply.ERROR) {
            fail(HoldfastException.of(name(), reply));
        } else if (reply.replaced && ticket.generated) { // by a delayed copy of an earlier request
            uncertain = true;
            retry(answered, false);
        } else if (reply.status == Reply.GRANTED) {
            onGrant(answered, reply);
        } else {
            Repair.record(answered, ticket, 0);
            if (reply.status == Reply.NOT_GRANTED && !reply.resource.isEmpty()) {
                fail(notAcquired("not granted in time (resource \"" + reply.resource + "\" is disabled: " + reply.disabledFor + ")"));
            } else if (reply.status == Reply.NOT_GRANTED) {
                String holder = reply.detail.isEmpty() ? "" : " (holder: \"" + reply.detail + "\")";
                fail(notAcquired("not granted in time" + holder));
            } else {
                fail(notAcquired(reply.replaced ? "replaced by another request with its ticket" : "removed from the queue"));
            }
        }
    }

    private void onGrant(Request answered, Reply reply) {
        Connection connection = answered.connection();
        long start = connection.answered; // the node buffered the grant after it had read that request
        if (!expectsNotice(reply)) {
            accept(answered, reply, start, List.of());
            return;
        }
        long validFor = Math.min(reply.lease, spec.bound ? connection.binding.window() : FOREVER);
        postponed = new Postponed(answered, reply, start, new ArrayList<>());
        core.holds.postponed.add(this);
        awaitNotice(postponed, Math.min(core.loop.now() + NOTICE_TIMEOUT, start + validFor / 2));
    }

    private boolean expectsNotice(Reply grant) {
        List<Hold> conflicts = core.holds.conflicts(ticket, grant);
        return !conflicts.isEmpty() && conflicts.stream().anyMatch(old -> old.token < grant.token && core.loop.now() < old.lease.until());
    }

    /** The notice that a conflicting lock was lost has the reason, and the grant may have overtaken it on another connection. */
    private void awaitNotice(Postponed grant, long until) {
        continueAfter(MILLI, () -> {
            if (core.loop.now() < until && expectsNotice(grant.reply)) {
                awaitNotice(grant, until);
            } else {
                forgetPostponed();
                accept(grant.answered, grant.reply, grant.start, grant.pushes);
            }
        });
    }

    /** Keeps the latest notice of each kind about the postponed grant. */
    void keep(Reply push) {
        if (postponed != null && postponed.reply.token == push.token) {
            postponed.pushes.removeIf(kept -> kept.op == push.op);
            postponed.pushes.add(push);
        }
    }

    private void forgetPostponed() {
        postponed = null;
        core.holds.postponed.remove(this);
    }

    private void accept(Request answered, Reply reply, long start, List<Reply> pushes) {
        Connection connection = answered.connection();
        long now = core.loop.now();
        List<Hold> conflicts = core.holds.conflicts(ticket, reply);
        Lease lease = new Lease(start, now, reply.lease, leaseAt(connection), now + spec.maxHold);
        if (lease.lostAt(spec.extendWhile != null) <= now) {
            refuse(answered, reply, "its lease had ended");
        } else if (spec.bound && !connection.binding.confirms(answered, now)) {
            uncertain = true;
            retry(answered, false); // without a record for repair, which would release the grant that the repeat gets
        } else if (!conflicts.isEmpty() && conflicts.stream().anyMatch(old -> old.hasOvertaken(reply.token, start))) {
            refuse(answered, reply, "the key had been granted again");
        } else {
            conflicts.forEach(Hold::displace);
            Repair.record(answered, ticket, 0);
            Hold hold = new Hold(core, ticket, reply, lease, connection);
            delivery = () -> {
                hold.start(answered, reply);
                pushes.forEach(push -> replay(push, hold));
                succeed(hold.grant);
            };
            core.holds.add(hold); // first, or repairs would take the key for free
            conflicts.forEach(Hold::advance); // reports their loss
            core.events.observe(Event.Kind.ACQUIRED, ticket.key, now - began, "");
            delivery.run();
        }
    }

    /** Other holds of the grant have heard of its waiters themselves, but a loss may have overtaken their responses. */
    private void replay(Reply push, Hold hold) {
        if (push.op != Op.CONTENDED) {
            core.holds.deliver(push);
        } else if (!hold.ending.isOver()) {
            hold.onContended(push.waiters);
        }
    }

    /** Declines a grant that was lost before it arrived. */
    private void refuse(Request answered, Reply reply, String what) {
        Repair.record(answered, ticket, 0);
        fail(new NotAcquiredException(name() + ": the grant arrived after " + what, true));
        Release.decline(core, ticket, reply.token, answered.connection()); // only now, when a recovery can no longer repeat the acquire
    }

    @Override
    void recover() {
        if (delivery != null) { // a repeat would make a second hold of the same grant
            delivery.run();
        } else {
            forgetPostponed(); // the repeat gets it again
            super.recover();
        }
    }

    /** Returns the error of a wait that no node has ended. That is an outage: the key may be free. */
    NotAcquiredException timedOut(String outage) {
        NotAcquiredException error = notAcquired("not granted in time: " + outage);
        error.initCause(new NoActiveException(outage));
        return error;
    }

    private NotAcquiredException notAcquired(String reason) {
        return new NotAcquiredException(name() + ": " + reason);
    }

    /** Detects a crash loop. One crash ends all connections to a node, so those that were open at a drop do not count again. */
    @Override
    public void onDrop(Request dropped) {
        long now = core.loop.now();
        if (now - dropped.sent() >= CRASH_LOOP) { // it was being served
            drops = 0;
        }
        if (drops == 0 || dropped.connection().opened >= droppedAt) {
            drops++;
            droppedAt = now;
        }
        request = null;
        uncertain = true;
        if (drops > core.pool.endpoints.size()) {
            onOverdue();
        }
        super.onDrop(dropped);
    }

    @Override
    void onUnreachable(boolean refused) {
        if (refused) {
            giveUp();
        } else {
            onOverdue();
        }
    }

    @Override
    void onFinish(boolean succeeded) {
        Loop.cancel(expiry);
        if (!succeeded) {
            core.events.observe(Event.Kind.NOT_ACQUIRED, ticket.key, core.loop.now() - began, "");
            Withdrawal.abandon(core, ticket, request, uncertain);
            if (postponed != null) {
                long token = postponed.reply.token;
                List<Hold> lost = core.holds.conflicts(ticket, postponed.reply).stream().filter(old -> old.token < token).toList();
                lost.forEach(Hold::displace); // the grant still proves their loss
                lost.forEach(Hold::advance);
                Release.decline(core, ticket, token, postponed.answered.connection());
                forgetPostponed();
            }
        }
    }

    @Override
    void onReceived(Grant grant) {
        grant.hold.received = true;
    }

    @Override
    void discard(Grant grant) {
        grant.hold.releases.decline();
    }
}
