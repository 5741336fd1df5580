package holdfast;

import static holdfast.Time.FOREVER;

import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * A key as a reentrant {@link Lock}, with a fencing token. Its lease is extended for as long as the holding thread lives. So a
 * pooled thread that forgets to unlock keeps the key, unless you set {@link LockOptions#maxHold}.
 *
 * <p>A thread can reenter it through any instance with the same client, key and {@linkplain LockOptions#resource pattern}. Every
 * waiting thread queues at the server, so the order is fair among all threads of all processes.
 *
 * <p>Unlike a local lock, it can be lost. Reentering it then throws {@link LockLostException} and leaves the hold count unchanged.
 * {@link #unlock} lowers the count and then throws that exception. The thread acquires the key afresh once the count is zero, or
 * once {@link #isHeldByCurrentThread} has told it of the loss. Unlocks apply to the new grant first; those that it still owes throw.
 */
public final class FencedLock implements Lock {
    private static final int LATE_GRANT_RETRIES = 3;

    /** One thread's hold of a key. */
    static final class Entry {
        final Grant grant;
        final int[] counts = new int[2]; // of write and read locks

        Entry(Grant grant) {
            this.grant = grant;
        }
    }

    private final Core core;
    private final String key;
    private final String entryKey; // in the ThreadState
    private final Spec spec;
    private final int mode;

    FencedLock(Core core, String key, Spec spec) {
        Checks.key(key);
        if (spec.ticket != null) {
            throw Checks.invalid("ticket", "is not for a Lock, because all threads would share one grant");
        }
        if (spec.maxWait != Spec.UNSET) {
            throw Checks.invalid("maxWait", "is not for a Lock; use tryLock with a timeout");
        }
        spec.patient = true;
        this.core = core;
        this.key = key;
        entryKey = spec.resource.isEmpty() ? key : key + '\0' + spec.resource;
        this.spec = spec.forBlock();
        mode = spec.shared ? 1 : 0;
    }

    /** Waits for the lock, also through outages and interrupts. */
    @Override
    public void lock() {
        enter(Spec.UNSET, Futures::join);
    }

    /** Waits for the lock, also through outages. */
    @Override
    public void lockInterruptibly() throws InterruptedException {
        enterInterruptibly(Spec.UNSET);
    }

    /**
     * Takes the lock if it is free and nobody waits for it.
     *
     * @throws NoActiveException if no active node can be reached
     */
    @Override
    public boolean tryLock() {
        return enter(0, Futures::join) == null;
    }

    /**
     * Waits for the lock for at most that time, also through an outage once it has reached a queue. Before that, a failover can add
     * some seconds.
     *
     * @throws NoActiveException if no active node can be reached, or the time ends during an outage
     */
    @Override
    public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
        return enterInterruptibly(Math.clamp(Checks.notNull("unit", unit).toNanos(time), 0, FOREVER)) == null;
    }

    /**
     * Like {@link #tryLock(long, TimeUnit)}, but throws the reason in place of returning false.
     *
     * @throws NotAcquiredException if the key stays busy, and at once if this thread holds it through {@code withLock}
     * @throws NoActiveException if no active node can be reached, or the time ends during an outage
     */
    public void lockWithin(Duration maxWait) throws InterruptedException {
        if (Block.excludes(core, new Ticket(key, spec))) {
            throw new NotAcquiredException("acquire \"" + key + "\": " + Acquire.NOT_REENTRANT);
        }
        NotAcquiredException refusal = enterInterruptibly(Checks.notNegative("maxWait", maxWait));
        if (refusal != null) {
            throw refusal;
        }
    }

    /**
     * Lowers the hold count, and releases the key at zero.
     *
     * @throws IllegalMonitorStateException if the thread has not locked it
     * @throws LockLostException if the lock was lost
     */
    @Override
    public void unlock() {
        Entry entry = ownEntry();
        entry.counts[mode]--;
        if (entry.counts[0] + entry.counts[1] == 0) {
            core.thread().remove(entryKey, entry);
            entry.grant.close();
        } else {
            throwIfLost(entry.grant);
        }
    }

    /** Not supported. */
    @Override
    public Condition newCondition() {
        throw new UnsupportedOperationException("a distributed lock has no conditions");
    }

    /**
     * Returns the calling thread's fencing token.
     *
     * @throws IllegalMonitorStateException if the thread has not locked it
     * @throws LockLostException if the lock was lost
     */
    public long token() {
        Grant grant = grant();
        throwIfLost(grant);
        return grant.token();
    }

    /**
     * Returns the calling thread's grant, for {@link Grant#onLost} or {@link Grant#slot}. Leave its release to {@link #unlock}.
     *
     * @throws IllegalMonitorStateException if the thread has not locked it
     */
    public Grant grant() {
        return ownEntry().grant;
    }

    /** Returns whether the calling thread has locked it, and has not lost it. After false, the thread can lock it again. */
    public boolean isHeldByCurrentThread() {
        Entry entry = core.thread().find(entryKey, mode);
        if (entry == null) {
            return false;
        }
        boolean held = entry.grant.isHeld();
        if (!held) {
            core.thread().acknowledgeLoss(entryKey, entry);
        }
        return held;
    }

    /** Returns how often the calling thread has yet to unlock its latest grant, even if it is lost. */
    public int getHoldCount() {
        Entry entry = core.thread().find(entryKey, mode);
        return entry == null ? 0 : entry.counts[mode];
    }

    @Override
    public String toString() {
        return "FencedLock[key=" + key + (spec.shared ? ", shared]" : "]");
    }

    private Entry ownEntry() {
        Entry entry = core.thread().find(entryKey, mode);
        if (entry == null) {
            throw new IllegalMonitorStateException("this thread has not locked \"" + key + "\"");
        }
        return entry;
    }

    private @Nullable NotAcquiredException enterInterruptibly(long maxWait) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        return enter(maxWait, Futures::await);
    }

    /** Returns null once the thread has the lock, or else why a limited wait has failed, unless that is an outage. */
    private <E extends Exception> @Nullable NotAcquiredException enter(long maxWait, Futures.Waiter<Grant, E> waiter) throws E {
        Entry entry = core.thread().locks.get(entryKey);
        if (entry == null) {
            return acquire(maxWait, waiter);
        }
        checkReentry(entry.grant);
        entry.counts[mode] = Math.incrementExact(entry.counts[mode]);
        return null;
    }

    private void checkReentry(Grant grant) {
        Spec held = grant.hold.ticket.spec;
        if (held.shared && !spec.shared) {
            throw new IllegalMonitorStateException("a read lock cannot be upgraded: unlock \"" + key + "\" first");
        }
        if (Math.max(held.slots, 1) != Math.max(spec.slots, 1) || held.weight != spec.weight) {
            throw new IllegalMonitorStateException("this thread holds \"" + key + "\" with other slots or another weight");
        }
        throwIfLost(grant);
        if (!grant.isHeld()) {
            throw new ReleasedException(key);
        }
    }

    private <E extends Exception> @Nullable NotAcquiredException acquire(long maxWait, Futures.Waiter<Grant, E> waiter) throws E {
        Spec own = spec.copy();
        own.maxWait = maxWait;
        if (own.extendWhile != null) {
            own.extendWhile = whileAlive(Thread.currentThread());
        }
        for (int retries = 0;; retries++) {
            try {
                new Acquire(core, key, own).run(waiter, this::addEntry);
                return null;
            } catch (NotAcquiredException e) {
                if (maxWait != Spec.UNSET) {
                    e.throwIfOutage();
                    return e;
                }
                if (!e.late || retries == LATE_GRANT_RETRIES) {
                    throw e;
                }
            }
        }
    }

    private Entry addEntry(Grant grant) {
        Entry entry = new Entry(grant);
        entry.counts[mode] = 1;
        ThreadState thread = core.thread();
        try {
            thread.locks.put(entryKey, entry);
        } catch (OutOfMemoryError e) { // a map grows after it has taken the entry
            thread.remove(entryKey, entry);
            throw e;
        }
        return entry;
    }

    /** The reference is weak, because the grant belongs to the thread's {@link ThreadState}. */
    private static BooleanSupplier whileAlive(Thread thread) {
        WeakReference<Thread> reference = new WeakReference<>(thread);
        return () -> {
            Thread owner = reference.get();
            return owner != null && owner.isAlive();
        };
    }

    private static void throwIfLost(Grant grant) {
        LockLostException loss = grant.hold.loss();
        if (loss != null) {
            throw loss;
        }
    }
}
