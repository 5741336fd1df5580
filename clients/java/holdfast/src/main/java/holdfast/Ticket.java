package holdfast;

import static holdfast.Time.MILLI;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;

/** The identity and arguments of one acquire. A node gives every request with the same ticket the same grant. */
final class Ticket {
    static final int BYTES = 16;

    private static final int TRY = 1;
    private static final int RETRY = 2;
    private static final int SHARED = 4;
    private static final int BOUND = 8;
    private static final int CONTENDED = 16;
    private static final int RESIZE = 32;
    private static final int VALUE = 64;
    private static final int WEIGHT = 128;
    private static final int UNUSED = 32;
    private static final long FIND_ONLY = 1;
    private static final long LAST_ATTEMPT = -1; // 2^64 - 1

    final String key;
    final byte[] keyBytes;
    final Spec spec;

    /** Whether only this call knows the ticket. Otherwise a later call may hold its grant, so the client must not release that. */
    final boolean generated;
    /** The token of its hold, or 0. Only the hold may release that grant, because it may be meant to last. */
    long heldToken;

    private byte[] bytes;
    private long attempt; // the number of requests that could make a grant

    Ticket(String key, Spec spec) {
        this.key = key;
        this.spec = spec;
        keyBytes = Checks.key(key);
        generated = spec.ticket == null;
        bytes = spec.ticket == null ? new byte[BYTES] : spec.ticket;
    }

    /** Returns a generator whose seeds come straight from the operating system. */
    static SecureRandom systemRandom() {
        try {
            return SecureRandom.getInstance("NativePRNGNonBlocking"); // the default's seeds can block on Linux before 5.6
        } catch (NoSuchAlgorithmException _) { // as on Windows
            return new SecureRandom();
        }
    }

    /** Returns the next request for the lock. A wait of 0 is a try. */
    Frame acquire(long wait, SecureRandom random) {
        if (++attempt == 1 && generated) {
            bytes = random.generateSeed(BYTES); // nextBytes has a buffer, which two copies of a memory snapshot would share
        }
        int flags = holdFlags() | (wait == 0 ? TRY : 0) | (attempt > 1 || !generated ? RETRY : 0) | (spec.resize ? RESIZE : 0)
                | (spec.value.length > 0 ? VALUE : 0) | (spec.weight > 1 ? WEIGHT : 0);
        Frame frame = begin(flags, wait > Checks.MAX_WIRE_DURATION ? 0 : wait);
        if (spec.value.length > 0) {
            frame.string(spec.value);
        }
        if (spec.weight > 1) {
            frame.u16(spec.weight);
        }
        long number = attempt > 1 && generated ? attempt : 0;
        if (spec.owner.length > 0 || !spec.resource.isEmpty()) {
            frame.u64(number).u8(0).u64(0).string(spec.owner); // no options and no epoch
            return spec.resource.isEmpty() ? frame : frame.string(spec.resource.getBytes(UTF_8));
        }
        return number == 0 ? frame : frame.u64(number);
    }

    /** Returns a request that moves the grant to its connection, and confirms {@code epoch} unless that is 0. */
    Frame reattach(long epoch) {
        Frame frame = begin(holdFlags() | TRY | RETRY, 0).u64(FIND_ONLY);
        return epoch == 0 ? frame : frame.u8(0).u64(epoch);
    }

    /** Returns a request that finds whatever the ticket still has, and makes its delayed requests void. */
    Frame giveUp(boolean unused) {
        Frame frame = new Frame(Op.ACQUIRE, TRY | RETRY, keyBytes).u32(0).u32(0).u16(0).bytes(bytes).u64(LAST_ATTEMPT);
        return unused ? frame.u8(UNUSED) : frame;
    }

    private int holdFlags() {
        return (spec.shared ? SHARED : 0) | (spec.bound ? BOUND : 0) | (spec.onContended != null ? CONTENDED : 0);
    }

    private Frame begin(int flags, long wait) {
        return new Frame(Op.ACQUIRE, flags, keyBytes).u32(spec.lease / MILLI).u32(Time.toMillis(wait)).u16(spec.slots).bytes(bytes);
    }
}
