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
    @Nullable Welcome refused; // of a second cluster's node, if the last dial that has ended led to one
    @Nullable Connection lost; // the connection that was open, until the next dial has ended

    private final Core core;
    private final List<Connection> overlapping = new ArrayList<>(); // the later dials, oldest first
    private Loop.@Nullable Timer redial;
    private long dialled = -FOREVER;
    private long rechecked = -FOREVER;
    private boolean checking = true; // until its first dial, or that of a recheck, has an outcome
    private int turn;
    private @Nullable Connection firstDial; // until it has an outcome
    private long firstResolved = -FOREVER; // when its lookup returned; set at that outcome

    Endpoint(Core core, Address address, int turn) {
        this.core = core;
        this.address = address;
        this.turn = turn;
    }

    void start() {
        hurry();
        firstDial = connection;
    }

    /** Whether the client's first dial of the address is pending, and has not had its time to connect. */
    boolean isInFirstDial() {
        return firstDial != null && core.loop.running() - firstLookupEnd() < Connection.DIAL_TIMEOUT;
    }

    /** When the first dial's lookup returned. It is the present while that lookup lasts, and long ago if it has failed. */
    long firstLookupEnd() {
        if (firstDial == null) {
            return firstResolved;
        }
        return firstDial.isLookingUp() ? core.loop.running() : firstDial.resolved;
    }

    private void endFirstDial() {
        if (firstDial != null && !firstDial.isLookingUp()) {
            firstResolved = firstDial.resolved;
        }
        firstDial = null;
    }

    /** Dials without the usual pause, unless it has a connection or has just tried. */
    void hurry() {
        if (connection == null && core.loop.running() - dialled >= Pool.REDIAL) {
            dial();
        }
    }

    /** Dials as soon as the rate limit allows, unless it has a connection. */
    void dialSoon() {
        hurry();
        if (connection == null) {
            scheduleEarliestDial();
        }
    }

    private void scheduleEarliestDial() {
        Loop.cancel(redial);
        redial = core.loop.after(Math.max(0, dialled + Pool.REDIAL - core.loop.running()), this::dial);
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
        if (connection == null || !mayOverlap(connection)) {
            return false;
        }
        long now = core.loop.running();
        boolean usesTls = core.config.tls() != null || connection.usesTls;
        boolean tooEarly = usesTls && now - connection.dialled < FIRST_TLS_OVERLAP;
        return !tooEarly && now - dialled >= OVERLAP && overlapping.size() < MAX_OVERLAPPING;
    }

    /** Whether a further dial could do better than the oldest. During a lookup it could not, because it would share that. */
    private boolean mayOverlap(Connection oldest) {
        return !oldest.isOpen() && !oldest.isLookingUp() && !isDiallingSlowLink();
    }

    /** Dials beside the pending dials if all are older than {@code age}. At the limit, the second oldest makes room. */
    void overlapOlderThan(long age) {
        if (connection == null || !mayOverlap(connection) || isInFirstDial() || core.loop.running() - dialled < age) {
            return;
        }
        if (overlapping.size() >= MAX_OVERLAPPING) {
            overlapping.removeFirst().close(null);
        }
        overlap();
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
        refused = null;
        lost = null;
        endFirstDial();
        node = winner.welcome.node();
        losers.forEach(loser -> loser.close(null));
    }

    void onClose(Connection closed, boolean wasOpen, Exception cause) {
        boolean foundSecondCluster = refused == null && cause instanceof ClusterCheck.Refusal;
        refused = cause instanceof ClusterCheck.Refusal ? closed.welcome : null;
        lost = wasOpen ? closed : null;
        if (overlapping.remove(closed)) { // calls give up after a failure, and an older dial may still succeed
            return;
        }
        connection = overlapping.isEmpty() ? null : overlapping.removeFirst();
        checking = false;
        endFirstDial();
        long reconnect = core.config.reconnect();
        if (wasOpen) {
            redial = core.loop.after(ThreadLocalRandom.current().nextLong(reconnect / 2 + 1), this::dial);
        } else {
            if (!(cause instanceof ListCheck.Refusal refusal && refusal.provisional)) {
                recordFailure(closed, cause, foundSecondCluster);
            }
            turn++;
            if (connection == null) {
                redial = core.loop.after(Time.jitter(reconnect), this::dial);
            }
        }
        failure = cause;
    }

    private void recordFailure(Connection dial, Exception cause, boolean newReason) {
        if (failure == null || failedAt < 0 || newReason) {
            core.events.warn("cannot connect to " + address + ": " + Pool.describe(cause));
        }
        failedAt = dial.dialled;
    }

    /** The client itself has ended the connection. */
    void reset(Exception cause) {
        connection = null;
        overlapping.clear();
        failure = cause;
        endFirstDial();
        scheduleEarliestDial();
    }

    private void dial() {
        Loop.cancel(redial);
        dialled = core.loop.running();
        Connection fresh = core.pool.add(address, Expectation.ANY);
        connection = fresh;
        core.pool.dialer.dial(fresh, turn);
    }
}
