package holdfast;

import static holdfast.Time.FOREVER;

/** Extends or shortens a lease. */
final class Extension extends HoldCall {
    /** Only {@code SET} can shorten the lease. */
    enum Kind { SET, AT_LEAST, AUTOMATIC }

    private static final int AT_LEAST = 1;

    private final long length;
    private final Kind kind;
    private long requested; // by the last request: the length, raised to the floor
    private boolean shortens; // once set, every request replaces the lease

    Extension(Hold hold, long length, Kind kind) {
        super(hold);
        this.length = length;
        this.kind = kind;
    }

    @Override
    String name() {
        return "extend \"" + hold.ticket.key + "\"";
    }

    @Override
    long outageLimit() {
        return kind == Kind.AUTOMATIC ? FOREVER : OUTAGE_LIMIT; // the end of the lease ends it too
    }

    @Override
    void sendTo(Connection connection) {
        long now = core.loop.now();
        requested = Math.max(length, hold.lease.timeToFloor(now));
        shortens |= kind == Kind.SET && now + requested < hold.lease.until();
        Frame frame = Frame.extend(hold.ticket.keyBytes, hold.token, requested);
        hold.lease.onSent(now, requested, shortens);
        send(connection, shortens ? frame : frame.u8(AT_LEAST));
        hold.advance();
    }

    @Override
    void retry(Request failed, boolean withPause) {
        noteUnanswered();
        super.retry(failed, withPause);
    }

    @Override
    void handle(Request answered, Reply reply) {
        if (reply.status == Reply.ERROR) {
            fail(HoldfastException.of(name(), reply));
        } else if (reply.status == Reply.NOT_HELD) {
            hold.lose(LossReason.DENIED);
        } else if (hold.isHeld()) { // a late reply does not revive it
            hold.lease.onExtended(answered.sent(), Math.min(requested, reply.lease));
            hold.confirm(answered, reply);
            if (hold.isHeld()) {
                succeed(true);
            }
        }
    }

    @Override
    void onFinish(boolean succeeded) {
        uncertain = request != null;
        noteUnanswered();
        super.onFinish(succeeded);
    }

    private void noteUnanswered() {
        if (shortens && uncertain) {
            hold.lease.onPlainUnanswered(requested);
        }
        uncertain = false;
    }
}
