package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.SECOND;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/** Keeps one connection to a configured address, and dials again when it ends. */
final class Endpoint {
    private static final long OVERLAP = SECOND; // between the starts of overlapping dials
    private static final long FIRST_TLS_OVERLAP = 2 * SECOND; // so that a slow link has time to answer
    private static final int MAX_OVERLAPPING = 5;

    final Address address;
    @Nullable Connection connection; // the open one, or else the oldest dial
    @Nullable Exception failure; // of the last dial or connection; null while one is open
    long failedAt = -FOREVER; // when the last dial that failed began
    String node = ""; // the node to which it last led

    private final Core core;
    private final List<Connection> overlapping = new ArrayList<>(); // the later dials, oldest first
    private Loop.@Nullable Timer redial;
    private long dialled = -FOREVER;
    private long rechecked = -FOREVER;
    private boolean checking = true; // until its first dial, or that of a recheck, has an outcome
    private int turn;

    Endpoint(Core core, Address address, int turn) {
        this.core = core;
        this.address = address;
        this.turn = turn;
    }

    /** Dials without the usual pause, unless it has a connection or has just tried. */
    void hurry() {
        if (connection == null && core.loop.running() - dialled >= Pool.REDIAL) {
            dial();
        }
    }

    /** Dials at once, to learn where it leads now. The limit is for addresses that lead to another node each time. */
    void recheck() {
        if (connection == null && core.loop.running() - rechecked >= Pool.REDIAL) {
            rechecked = core.loop.running();
            checking = true;
            dial();
        }
    }

    boolean isChecking() {
        return checking;
    }

    boolean owns(Connection candidate) {
        return candidate == connection || overlapping.contains(candidate);
    }

    /** Whether its dials have been pending for so long that {@link #overlap} may add one. */
    boolean isHanging() {
        if (connection == null || connection.isOpen() || isDiallingSlowLink()) {
            return false;
        }
        long now = core.loop.running();
        boolean usesTls = core.config.tls() != null || connection.usesTls;
        boolean tooEarly = usesTls && now - connection.dialled < FIRST_TLS_OVERLAP;
        return !tooEarly && now - dialled >= OVERLAP && overlapping.size() < MAX_OVERLAPPING;
    }

    /** Whether a further dial would take bandwidth from a pending one. */
    boolean isDiallingSlowLink() {
        return connection != null && !connection.isOpen() && core.pool.slowLinks.contains(address);
    }

    /** Dials beside the pending dials. They go on, because a slow link needs their time. */
    void overlap() {
        dialled = core.loop.running();
        Connection fresh = core.pool.add(address, Expectation.ANY);
        overlapping.add(fresh);
        core.pool.dialer.dial(fresh, turn);
    }

    /** Keeps the first connection that opens, and ends the other dials. */
    void onOpen(Connection winner) {
        List<Connection> losers = new ArrayList<>(overlapping);
        if (connection != null) {
            losers.add(connection);
        }
        losers.remove(winner);
        overlapping.clear();
        connection = winner;
        checking = false;
        failure = null;
        node = winner.welcome.node();
        losers.forEach(loser -> loser.close(null));
    }

    void onClose(Connection closed, boolean wasOpen, Exception cause) {
        if (overlapping.remove(closed)) { // calls give up after a failure, and an older dial may still succeed
            return;
        }
        connection = overlapping.isEmpty() ? null : overlapping.removeFirst();
        checking = false;
        long reconnect = core.config.reconnect();
        if (wasOpen) {
            redial = core.loop.after(ThreadLocalRandom.current().nextLong(reconnect / 2 + 1), this::dial);
        } else {
            if (!(cause instanceof ListCheck.Refusal refusal && refusal.provisional)) {
                recordFailure(closed, cause);
            }
            turn++;
            if (connection == null) {
                redial = core.loop.after(Time.jitter(reconnect), this::dial);
            }
        }
        failure = cause;
    }

    private void recordFailure(Connection dial, Exception cause) {
        if (failure == null || failedAt < 0) {
            core.events.warn("cannot connect to " + address + ": " + Pool.describe(cause));
        }
        failedAt = dial.dialled;
    }

    /** The client itself has ended the connection. */
    void reset(Exception cause) {
        connection = null;
        overlapping.clear();
        failure = cause;
        Loop.cancel(redial);
        redial = core.loop.after(Math.max(0, dialled + Pool.REDIAL - core.loop.running()), this::dial);
    }

    private void dial() {
        Loop.cancel(redial);
        dialled = core.loop.running();
        Connection fresh = core.pool.add(address, Expectation.ANY);
        connection = fresh;
        core.pool.dialer.dial(fresh, turn);
    }
}
