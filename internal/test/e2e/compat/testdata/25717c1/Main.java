import holdfast.Event;
import holdfast.FencedLock;
import holdfast.Follower;
import holdfast.Grant;
import holdfast.Grants;
import holdfast.Holder;
import holdfast.Holders;
import holdfast.Holdfast;
import holdfast.LockLostException;
import holdfast.LockOptions;
import holdfast.MismatchException;
import holdfast.NotAcquiredException;
import holdfast.shedlock.HoldfastLockProvider;
import holdfast.spring.integration.HoldfastLockRegistry;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Lock;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.springframework.integration.support.locks.LockRegistry;

/** Uses the Java client and the adapters of release 25717c1. */
public final class Main {
    private static final Duration MINUTE = Duration.ofMinutes(1);
    private static final LockOptions OPTIONS = LockOptions.defaults().lease(MINUTE);

    public static void main(String[] args) throws Exception {
        CompletableFuture<Event> event = new CompletableFuture<>();
        Map<String, String> environment = Map.of("HOLDFAST_ADDRS", args[0]);
        try (Holdfast client = Holdfast.builder().fromEnv(environment).owner("ann").observer(event::complete).build()) {
            client.awaitReady(MINUTE);
            handoff(client);
            blocks(client);
            weights(client);
            loss(client);
            lockViews(client);
            shedLock(client);
            springIntegration(client);
            check(event.get().kind() != null, "the observer gets events");
        }
    }

    private static void handoff(Holdfast client) throws Exception {
        CompletableFuture<Integer> contended = new CompletableFuture<>();
        Grant first = client.acquire("java", OPTIONS.value("first").bound().onContended((grant, n) -> contended.complete(n)));
        first.extend(MINUTE);
        check(first.isHeld() && client.tryAcquire("java").isEmpty(), "the key is held");
        Follower follower = client.follow("java");
        Holder holder = follower.next().list().get(0);
        check(holder.owner().equals("ann") && holder.value().equals("first"), "the holder has its owner and value");

        CompletableFuture<Grant> waiter = client.acquireAsync("java", LockOptions.defaults().lease(Duration.ofSeconds(30)));
        check(contended.get() == 1, "the holder is notified of the waiter");
        expect(NotAcquiredException.class, () -> client.acquire("java", OPTIONS.maxWait(Duration.ofMillis(50))));
        first.releaseAsync().get();
        try (Grant second = waiter.get()) {
            check(second.token() > first.token(), "fencing tokens rise");
            check(follower.next().list().get(0).token() == second.token(), "the follower sees the next holder");
        }
    }

    private static void blocks(Holdfast client) throws Exception {
        client.withLock("java", grant -> check(grant.isHeld(), "a block holds its lock"));
        check(client.callWithLock("java", Grant::key).equals("java"), "a block returns its result");
        check(client.withLockAsync("java", grant -> CompletableFuture.completedFuture(grant.isHeld())).get(), "a stage holds its lock");
        try (Grants both = client.acquireAll(List.of("java/a", "java/b"), OPTIONS.autoExtend())) {
            check(both.isHeld() && both.get("java/b").key().equals("java/b"), "all keys are held");
        }
    }

    private static void weights(Holdfast client) throws Exception {
        LockOptions threeOfFour = OPTIONS.slots(4).weight(3);
        try (Grant grant = client.acquire("java/pool", threeOfFour)) {
            check(grant.slotNumbers().equals(List.of(0, 1, 2)), "the grant has three slots");
            check(client.tryAcquire("java/pool", threeOfFour).isEmpty(), "three more do not fit");
            Holders holders = client.holders("java/pool");
            check(holders.slotsUsed() == 3 && holders.list().get(0).weight() == 3, "the holder has its weight");
            expect(MismatchException.class, () -> client.tryAcquire("java/pool", OPTIONS.slots(5)));
        }
    }

    private static void loss(Holdfast client) throws Exception {
        CompletableFuture<LockLostException> lost = new CompletableFuture<>();
        Grant grant = client.acquire("java/lost", OPTIONS);
        grant.onLost(lost::complete);
        grant.extendAsync(Duration.ofMillis(50)); // shortens the lease
        check(lost.get().token() == grant.token() && !grant.isHeld(), "the lock is lost when its lease expires");
    }

    private static void lockViews(Holdfast client) throws Exception {
        FencedLock lock = client.lock("java");
        lock.lock();
        check(lock.tryLock() && lock.getHoldCount() == 2, "the lock is reentrant");
        lock.unlock();
        lock.unlock();

        Lock reader = client.readWriteLock("java").readLock();
        reader.lock();
        check(client.holders("java").shared(), "a read lock is shared");
        reader.unlock();
    }

    // The adapters' keys are checked because instances of two versions must exclude each other.
    private static void shedLock(Holdfast client) throws Exception {
        LockProvider provider = new HoldfastLockProvider(client, "java/");
        LockConfiguration job = new LockConfiguration(Instant.now(), "job", MINUTE, Duration.ZERO);
        SimpleLock lock = provider.lock(job).orElseThrow();
        check(provider.lock(job).isEmpty() && client.holders("java/job").total() == 1, "the job holds its key");
        lock.extend(MINUTE, Duration.ZERO).orElseThrow().unlock();
        check(client.holders("java/job").total() == 0, "the job's key is free");
    }

    private static void springIntegration(Holdfast client) throws Exception {
        LockRegistry registry = new HoldfastLockRegistry(client, "java/");
        Lock lock = registry.obtain("order");
        lock.lock();
        check(client.holders("java/order").total() == 1, "the registry's lock holds its key");
        lock.unlock();
        check(client.holders("java/order").total() == 0, "the registry's key is free");
    }

    private static void expect(Class<? extends Exception> type, Callable<?> call) throws Exception {
        try {
            call.call();
        } catch (Exception e) {
            if (type.isInstance(e)) {
                return;
            }
            throw e;
        }
        throw new AssertionError("not thrown: " + type);
    }

    private static void check(boolean ok, String claim) {
        if (!ok) {
            throw new AssertionError("not true: " + claim);
        }
    }
}
