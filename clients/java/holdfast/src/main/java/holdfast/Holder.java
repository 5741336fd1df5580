package holdfast;

import java.time.Duration;
import java.util.List;

/**
 * One holder of a key.
 *
 * @param owner the label of its client
 * @param value what it has set with {@link LockOptions#value}, or empty
 * @param token its fencing token, or 0 if your auth token may not see it
 * @param remaining the rest of its lease when the node responded
 * @param slotNumbers its slots in a semaphore, in ascending order
 * @param resource its resource if the key is a pool, or empty
 */
public record Holder(String owner, String value, long token, Duration remaining, List<Integer> slotNumbers, String resource) {
    /** Copies the list. */
    public Holder {
        slotNumbers = List.copyOf(slotNumbers);
    }

    /** Creates a holder of a key that is no pool, for example for a mock. */
    public Holder(String owner, String value, long token, Duration remaining, List<Integer> slotNumbers) {
        this(owner, value, token, remaining, slotNumbers, "");
    }

    /** Returns how many slots it takes. */
    public int weight() {
        return Math.max(1, slotNumbers.size());
    }

    @Override
    public String toString() { // without the token, which lets its reader release the lock
        return "Holder[owner=" + owner + ", value=" + value + ", remaining=" + remaining + ", slotNumbers=" + slotNumbers
                + (resource.isEmpty() ? "" : ", resource=" + resource) + "]";
    }
}
