package holdfast.spring.integration;

import holdfast.FencedLock;
import holdfast.Holdfast;
import holdfast.LockOptions;
import java.util.Objects;
import java.util.concurrent.locks.Lock;
import org.springframework.integration.support.locks.ExpirableLockRegistry;

/**
 * A Spring Integration lock registry whose locks are {@link FencedLock}s. Inject it as {@code LockRegistry<Lock>}; it does not offer
 * {@code DistributedLock}.
 *
 * <pre>
 * &#64;Bean
 * HoldfastLockRegistry lockRegistry(Holdfast holdfast) {
 *     return new HoldfastLockRegistry(holdfast, "orders/");
 * }
 * </pre>
 *
 * <p>A lease is extended for as long as the holding thread lives, unless the options have a {@code maxHold}, which would also
 * depose a leader. Closing the client waits up to 30 s for the locks to be unlocked.
 *
 * <p>{@code LockRegistryLeaderInitiator} notices a lost lock only at its next heartbeat, by default within 500 ms. Until then an old
 * leader can overlap its successor, so its writes need fencing. {@code Candidate.onGranted} runs on the thread that holds the lock,
 * and can read the fencing token with {@code registry.obtain(role).token()}.
 */
public final class HoldfastLockRegistry implements ExpirableLockRegistry<Lock> {
    private final Holdfast holdfast;
    private final String keyPrefix;
    private final LockOptions options;

    /** Creates a registry without a key prefix, and with the server's default lease. The caller closes the client. */
    public HoldfastLockRegistry(Holdfast holdfast) {
        this(holdfast, "");
    }

    /** Creates a registry that puts a prefix, such as {@code "orders/"}, before each key. */
    public HoldfastLockRegistry(Holdfast holdfast, String keyPrefix) {
        this(holdfast, keyPrefix, LockOptions.defaults());
    }

    /**
     * Creates a registry with a key prefix and options, such as the lease.
     *
     * @throws IllegalArgumentException if the prefix is not valid in a key, or the options have a wait, a ticket or {@code holdAtLeast}
     */
    public HoldfastLockRegistry(Holdfast holdfast, String keyPrefix, LockOptions options) {
        this.holdfast = Objects.requireNonNull(holdfast, "holdfast: must not be null");
        this.keyPrefix = Objects.requireNonNull(keyPrefix, "keyPrefix: must not be null");
        this.options = Objects.requireNonNull(options, "options: must not be null").delayClose();
        obtain("x"); // validates the prefix and the options when the application starts; nothing is sent
    }

    /**
     * Returns the key's lock, without acquiring it. A thread can reenter or unlock it through any result for the same key.
     *
     * @throws IllegalArgumentException if the key is not a {@code String}, or is not valid
     */
    @Override
    public FencedLock obtain(Object lockKey) {
        if (Objects.requireNonNull(lockKey, "lockKey: must not be null") instanceof String key) {
            return holdfast.lock(keyPrefix + key, options);
        }
        throw new IllegalArgumentException("lockKey: is a " + lockKey.getClass().getName() + "; must be a String");
    }

    /** Does nothing, because the registry caches no locks. */
    @Override
    public void expireUnusedOlderThan(long age) {}
}
