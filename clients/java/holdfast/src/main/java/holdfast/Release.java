package holdfast;

import static holdfast.Time.SECOND;

import org.jspecify.annotations.Nullable;

/** Releases a grant, at once or by a final extension. */
class Release extends Call<Boolean> {
    private static final int CONDITIONAL = 2;
    private static final int FINAL = 8;

    /** The key stays held until this time. */
    long keepUntil;

    private final Ticket ticket;
    private final long token;
    private long limit;
    private boolean background;
    private @Nullable Connection preferred;

    Release(Core core, Ticket ticket, long token, long keepUntil) {
        super(core);
        this.ticket = ticket;
        this.token = token;
        this.keepUntil = keepUntil;
        limit = core.config.releaseRetry();
    }

    /** Releases a grant of a generated ticket for which no caller waits. */
    static void inBackground(Core core, Ticket ticket, long token, long limit) {
        new Release(core, ticket, token, 0).startInBackground(limit);
    }

    /** Releases a hold of a generated ticket, and keeps trying while its lease lasts. */
    static Release whileLeased(Hold hold, long keepUntil, long atLeast) {
        Release release = new Release(hold.core, hold.ticket, hold.token, keepUntil);
        release.startInBackground(Math.max(atLeast, hold.lease.latest() - hold.core.loop.now()));
        return release;
    }

    private void startInBackground(long timeLimit) {
        limit = timeLimit;
        background = true;
        start();
    }

    /** Gives up a grant that arrived on {@code connection}, and that the program has not received. */
    static void decline(Core core, Ticket ticket, long token, Connection connection) {
        if (ticket.generated) {
            inBackground(core, ticket, token, core.config.releaseRetry());
        } else if (connection.isOpen()) {
            connection.send(Frame.release(ticket.keyBytes, token).u8(CONDITIONAL), Connection.PROMPT, Request.IGNORE);
        }
    }

    /** Sends the first request behind an extension that is in flight, which must not overtake it. */
    void follow(Request extension) {
        preferred = extension.connection();
    }

    @Override
    String name() {
        return "release \"" + ticket.key + "\"";
    }

    @Override
    boolean isUrgent() {
        return true;
    }

    @Override
    long outageLimit() {
        return limit;
    }

    @Override
    long closeDelay() {
        return background ? SECOND : limit;
    }

    @Override
    @Nullable Connection choose() {
        Connection first = preferred;
        preferred = null;
        return first != null && first.isOpen() ? first : super.choose();
    }

    @Override
    void sendTo(Connection connection) {
        long keep = keepUntil - core.loop.now();
        if (keep <= 0) {
            send(connection, Frame.release(ticket.keyBytes, token));
        } else {
            send(connection, Frame.extend(ticket.keyBytes, token, keep).u8(FINAL));
        }
    }

    @Override
    void handle(Request answered, Reply reply) {
        if (background && reply.isError(Reply.LIMIT)) {
            retry(answered, true);
            return;
        }
        if (reply.status == Reply.ERROR) {
            fail(HoldfastException.of(name(), reply));
            return;
        }
        if (reply.op == Op.RELEASE) {
            Repair.record(answered, ticket, token);
        }
        // An earlier request explains "not held" only if it could have freed the key by now.
        if (reply.status != Reply.NOT_HELD || (uncertain && core.loop.now() >= keepUntil)) {
            onConfirmed(answered);
        } else {
            fail(new LockLostException(ticket.key, token, LossReason.DENIED));
        }
    }

    void onConfirmed(Request answered) {
        succeed(true);
    }

    @Override
    void onFinish(boolean succeeded) {
        uncertain |= request != null;
    }
}
