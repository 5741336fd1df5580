package holdfast;

import java.util.List;

/**
 * Who holds a key.
 *
 * @param list the oldest 1,000 holders, oldest first
 * @param total the number of all holders
 * @param slots the size of a semaphore, or the number of a pool's resources
 * @param slotsUsed the sum of all holders' weights
 * @param shared whether the holders are readers
 */
public record Holders(List<Holder> list, int total, int slots, int slotsUsed, boolean shared) {
    /** Copies the list. */
    public Holders {
        list = List.copyOf(list);
    }
}
