package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;

/**
 * Records from a TLS handshake whether its link is slow. On a link with little bandwidth, further handshakes would slow the first
 * beyond its time limit. So an address counts as a slow link, and gets no overlapping dials, from the first byte that a handshake
 * receives until a handshake ends within {@link #PROMPT} or a connection is welcomed.
 */
final class Handshake {
    private static final long PROMPT = 250 * MILLI;

    private final Core core;
    private final Address address;
    private long began = -FOREVER;
    private boolean answered;
    private boolean ended;

    Handshake(Core core, Address address) {
        this.core = core;
        this.address = address;
    }

    /** Called for each read of the socket. The first follows the connect, and so marks the start. */
    void onRead(int count) {
        if (answered) {
            return;
        }
        if (began == -FOREVER) {
            began = core.loop.running();
        }
        if (count > 0) {
            answered = true;
            core.pool.slowLinks.add(address);
        }
    }

    /** It has succeeded, or the socket is closed. Only the first call counts. */
    void onEnd() {
        if (!ended && began != -FOREVER && core.loop.running() - began < PROMPT) {
            core.pool.slowLinks.remove(address);
        }
        ended = true;
    }
}
