package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.SECOND;

import java.util.ArrayList;
import java.util.List;

/** Asks who holds a key, at once or when that has changed. */
final class Query extends Call<Query.State> {
    private static final int FOLLOW = 1;
    private static final int MAX_HOLDERS = 1000;
    private static final long LONG_POLL = 25 * SECOND;

    /** The holders, and a digest of them. */
    record State(Holders holders, long cursor) {}

    private final String key;
    private final byte[] keyBytes;
    private final boolean follows;
    private final long after;
    private final List<Holder> received = new ArrayList<>();

    /** A query that follows waits out any outage, and until the cursor differs from {@code after}. */
    Query(Core core, String key, boolean follows, long after) {
        super(core);
        this.key = key;
        this.follows = follows;
        this.after = after;
        keyBytes = Checks.key(key);
    }

    @Override
    String name() {
        return (follows ? "follow \"" : "holders of \"") + key + "\"";
    }

    @Override
    long outageLimit() {
        return follows ? FOREVER : OUTAGE_LIMIT;
    }

    @Override
    boolean isPatient() {
        return follows;
    }

    @Override
    boolean endsAtPrepareClose() {
        return follows;
    }

    @Override
    void sendTo(Connection connection) {
        received.clear();
        if (follows) {
            Frame frame = new Frame(Op.HOLDERS, FOLLOW, keyBytes).u64(after).u32(Time.toMillis(LONG_POLL));
            sendWaiting(connection, frame, SECOND, FOREVER, this::giveUp);
        } else {
            send(connection, new Frame(Op.HOLDERS, 0, keyBytes).u64(0).u32(0));
        }
    }

    @Override
    void handle(Request answered, Reply reply) {
        Holders part = reply.holders;
        if (part == null) {
            if (follows && reply.isError(Reply.LIMIT)) {
                retry(answered, true);
            } else {
                fail(HoldfastException.of(name(), reply));
            }
            return;
        }
        received.addAll(part.list().subList(0, Math.min(part.list().size(), MAX_HOLDERS - received.size())));
        if (reply.status == Reply.HOLDERS && follows && reply.cursor == after) {
            retry(answered, false);
        } else if (reply.status == Reply.HOLDERS) {
            succeed(new State(new Holders(received, part.total(), part.slots(), part.slotsUsed(), part.shared()), reply.cursor));
        }
    }

    @Override
    void onUnreachable(boolean refused) {
        if (refused || !follows) {
            giveUp();
        }
    }
}
