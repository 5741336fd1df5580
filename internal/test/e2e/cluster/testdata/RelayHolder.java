import holdfast.FencedLock;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import holdfast.HoldfastException;
import holdfast.LockOptions;
import holdfast.NotAcquiredException;
import java.math.BigDecimal;
import java.time.Duration;
import java.util.List;
import java.util.Random;
import java.util.concurrent.TimeUnit;

/**
 * Takes locks at random and prints "KEY TOKEN SECONDS SHARED SLOTS SLOT" whenever it finds one held.
 *
 * <p>Usage: RelayHolder SEED USES ADDRESS... holder.py explains USES.
 */
public final class RelayHolder {
    private static final List<String> KEYS = List.of("a", "b", "c");
    private static final List<Duration> LEASES = List.of(Duration.ofMillis(1500), Duration.ofSeconds(3), Duration.ofSeconds(8));
    private static final List<Duration> WAITS = List.of(Duration.ofMillis(50), Duration.ofSeconds(3));
    private static final List<Integer> LONGEST_WORK_MILLIS = List.of(100, 500, 4000);

    /** A longer gap between two looks is a pause, which a bound lock does not notice. */
    private static final long PAUSE = TimeUnit.MILLISECONDS.toNanos(150);

    private final Holdfast client;
    private final List<String> uses;
    private final Random random;

    private record Mode(boolean shared, int slots, boolean bound) { }

    private interface Step {
        void run() throws InterruptedException;
    }

    private RelayHolder(Holdfast client, List<String> uses, long seed) {
        this.client = client;
        this.uses = uses;
        random = new Random(seed);
    }

    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        long seed = Long.parseLong(args[0]);
        List<String> uses = List.of(args[1].split(" "));
        HoldfastBuilder builder = Holdfast.builder()
                .addresses(List.of(args).subList(2, args.length))
                .configuredAddressesOnly(!uses.contains("follow"))
                .reconnect(Duration.ofMillis(300));
        String token = System.getenv().getOrDefault("HOLDFAST_AUTH_TOKEN", "");
        if (!token.isEmpty()) {
            builder.authToken(token);
        }
        Holdfast client = builder.build();
        RelayHolder first = new RelayHolder(client, uses, seed);
        RelayHolder second = new RelayHolder(client, uses, seed + 1);
        repeat(() -> first.work(false));
        repeat(() -> second.work(uses.contains("bound")));
        if (uses.contains("probe")) {
            repeat(() -> probe(client, "probe-" + seed));
        }
    }

    private static void repeat(Step step) {
        new Thread(() -> {
            try {
                while (true) {
                    try {
                        step.run();
                    } catch (HoldfastException expected) {
                        Thread.sleep(50);
                    }
                }
            } catch (InterruptedException e) {
                throw new IllegalStateException("an interrupt outlived the call that caused it", e);
            }
        }).start();
    }

    private void work(boolean bound) throws InterruptedException {
        String key = pick(KEYS);
        int slots = key.equals("c") && uses.contains("semaphores") ? 2 : 1;
        Mode mode = new Mode(slots == 1 && uses.contains("shared") && random.nextBoolean(), slots, bound);
        LockOptions options = LockOptions.defaults().lease(pick(LEASES));
        options = slots > 1 ? options.slots(slots) : options;
        options = mode.shared ? options.shared() : options;
        options = bound ? options.bound() : options;
        switch (random.nextInt(8)) {
            case 0 -> client.withLock(key, options.maxWait(pick(WAITS)), grant -> witnessUntilInterrupted(grant, mode));
            case 1 -> useLockView(client.lock(key, options), mode);
            case 2 -> useGrant(key, options.autoExtend(), mode);
            case 3, 4, 5 -> holdUntilExpiry(key, options, mode);
            default -> useGrant(key, options, mode);
        }
    }

    private void witnessUntilInterrupted(Grant grant, Mode mode) {
        try {
            witness(grant, mode);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt(); // withLock reports the loss
        }
    }

    private void useLockView(FencedLock lock, Mode mode) throws InterruptedException {
        if (lock.tryLock(pick(WAITS).toMillis(), TimeUnit.MILLISECONDS)) {
            try {
                witness(lock.grant(), mode);
            } finally {
                lock.unlock();
            }
        }
    }

    private void useGrant(String key, LockOptions options, Mode mode) throws InterruptedException {
        byte[] ticket = new byte[16];
        random.nextBytes(ticket);
        try (Grant grant = acquire(key, random.nextInt(10) < 3 ? options.ticket(ticket) : options)) {
            for (int n = random.nextInt(4) - 1; n > 0; n--) {
                grant.extendAsync(pick(LEASES));
            }
            witness(grant, mode);
        }
    }

    /** A lease that the client counts wrongly only shows at its end. */
    private void holdUntilExpiry(String key, LockOptions options, Mode mode) throws InterruptedException {
        try (Grant grant = acquire(key, options.lease(LEASES.get(0)))) {
            witness(grant, mode, LEASES.get(0).toMillis());
        }
    }

    /** Retries with the same options, so that a ticket is used again. */
    private Grant acquire(String key, LockOptions options) throws InterruptedException {
        for (int tries = 1; ; tries++) {
            try {
                return client.acquire(key, options.maxWait(pick(WAITS)));
            } catch (NotAcquiredException e) {
                if (tries == 3) {
                    throw e;
                }
            }
        }
    }

    private void witness(Grant grant, Mode mode) throws InterruptedException {
        witness(grant, mode, random.nextInt(pick(LONGEST_WORK_MILLIS)));
    }

    private void witness(Grant grant, Mode mode, long millis) throws InterruptedException {
        long last = System.nanoTime();
        long end = last + TimeUnit.MILLISECONDS.toNanos(millis);
        boolean paused = false;
        do {
            long now = System.nanoTime();
            paused |= mode.bound && now - last > PAUSE;
            last = now;
            if (!grant.isHeld()) {
                return;
            }
            if (!paused) {
                report(grant, now, mode);
            }
            Thread.sleep(20);
        } while (last - end < 0);
    }

    private static void probe(Holdfast client, String key) throws InterruptedException {
        try (Grant grant = client.acquire(key, LockOptions.defaults().lease(Duration.ofMillis(1500)).maxWait(Duration.ofSeconds(3)))) {
            long now = System.nanoTime();
            if (grant.isHeld()) {
                report(grant, now, new Mode(false, 1, false));
            }
        }
        Thread.sleep(500);
    }

    /** On Linux, System.nanoTime reads CLOCK_MONOTONIC, as the other holders do. */
    private static void report(Grant grant, long now, Mode mode) {
        System.out.println(grant.key() + " " + Long.toUnsignedString(grant.token()) + " " + BigDecimal.valueOf(now, 9).toPlainString()
                + " " + mode.shared + " " + mode.slots + " " + grant.slot().orElse(-1));
    }

    private <T> T pick(List<T> choices) {
        return choices.get(random.nextInt(choices.size()));
    }
}
