package holdfast;

import java.util.concurrent.locks.ReadWriteLock;

/**
 * A key as a {@link ReadWriteLock}. Readers that come after a waiting writer queue behind it.
 *
 * <p>A thread that has the write lock can take the read lock too; the key stays exclusive until it has unlocked both. A thread
 * that has only the read lock cannot take the write lock, and gets an {@link IllegalMonitorStateException}.
 */
public final class FencedReadWriteLock implements ReadWriteLock {
    private final FencedLock readLock;
    private final FencedLock writeLock;

    FencedReadWriteLock(Core core, String key, Spec spec) {
        if (spec.shared) {
            throw Checks.invalid("shared", "is not for a ReadWriteLock, which has both modes");
        }
        Spec shared = spec.copy();
        shared.shared = true;
        readLock = new FencedLock(core, key, shared);
        writeLock = new FencedLock(core, key, spec);
    }

    @Override
    public FencedLock readLock() {
        return readLock;
    }

    @Override
    public FencedLock writeLock() {
        return writeLock;
    }
}
