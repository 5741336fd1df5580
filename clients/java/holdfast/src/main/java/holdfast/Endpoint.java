package holdfast;

import static holdfast.Time.FOREVER;

import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/** Keeps one connection to a configured address, and dials again when it ends. */
final class Endpoint {
    final Address address;
    @Nullable Connection connection;
    @Nullable Exception failure; // of the last dial or connection; null while one is open
    long failedAt = -FOREVER; // when the last dial that failed began
    String node = ""; // the node to which it last led

    private final Core core;
    private Loop.@Nullable Timer redial;
    private long dialled = -FOREVER;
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

    void onOpen(Welcome welcome) {
        failure = null;
        node = welcome.node();
    }

    void onClose(boolean wasOpen, Exception cause) {
        connection = null;
        long reconnect = core.config.reconnect();
        if (wasOpen) {
            redial = core.loop.after(ThreadLocalRandom.current().nextLong(reconnect / 2 + 1), this::dial);
        } else {
            if (failure == null || failedAt < 0) {
                core.events.warn("cannot connect to " + address + ": " + Pool.describe(cause));
            }
            failedAt = dialled;
            turn++;
            redial = core.loop.after(Time.jitter(reconnect), this::dial);
        }
        failure = cause;
    }

    /** The client itself has ended the connection. */
    void reset(Exception cause) {
        connection = null;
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
