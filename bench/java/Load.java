import holdfast.Holdfast;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAdder;
import java.util.concurrent.locks.Lock;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/**
 * Puts load on one server through one library's reentrant lock, with its default settings. Arguments: the library, the port, and
 * the seconds of one measurement. It prints a line at its first lock, and then a line for each of Compare's figures.
 */
public final class Load {
    private static final int THREADS = 50;

    private Load() {}

    /** Runs a task under the lock of a key. */
    private interface Library {
        void locked(String key, Runnable task) throws Exception;
    }

    /** Locks and handoffs per second. A handoff is a lock that goes to another thread than the one before. */
    private record Rates(double locks, double handoffs) {}

    public static void main(String[] args) {
        try {
            String address = "127.0.0.1:" + args[1];
            Library library = switch (args[0]) {
                case "Holdfast" -> new HoldfastLibrary(address);
                case "Redisson" -> new RedissonLibrary(address);
                default -> new CuratorLibrary(address);
            };
            library.locked("first", () -> System.out.println("locked"));
            double seconds = Double.parseDouble(args[2]);
            Rates ownKeys = warmUpAndMeasure(library, THREADS, false, seconds); // first, because it warms the code up fastest
            System.out.println(warmUpAndMeasure(library, 1, false, seconds).locks);
            System.out.println(ownKeys.locks);
            Rates oneKey = warmUpAndMeasure(library, THREADS, true, seconds);
            System.out.println(oneKey.locks);
            System.out.println(oneKey.handoffs);
            System.exit(0);
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1); // the libraries' threads would keep the JVM alive
        }
    }

    private static Rates warmUpAndMeasure(Library library, int threads, boolean oneKey, double seconds) throws Exception {
        if (!WarmUp.untilStable(() -> measure(library, threads, oneKey, WarmUp.STEP_SECONDS).locks)) {
            System.err.printf("%s, %d threads, one key %b: the rate did not stabilize%n", library.getClass().getSimpleName(), threads, oneKey);
        }
        return measure(library, threads, oneKey, seconds);
    }

    private static Rates measure(Library library, int threads, boolean oneKey, double seconds) throws Exception {
        LongAdder locks = new LongAdder();
        LongAdder handoffs = new LongAdder();
        AtomicInteger lastHolder = new AtomicInteger();
        long end = System.nanoTime() + (long) (seconds * 1e9);
        List<Callable<Void>> workers = new ArrayList<>();
        for (int i = 0; i < threads; i++) {
            int self = i;
            String key = oneKey ? "shared" : "key-" + i;
            Runnable count = () -> {
                if (System.nanoTime() < end) {
                    locks.increment();
                    handoffs.add(oneKey && lastHolder.getAndSet(self) != self ? 1 : 0);
                }
            };
            workers.add(() -> {
                while (System.nanoTime() < end) {
                    library.locked(key, count);
                }
                return null;
            });
        }
        ExecutorService pool = Executors.newFixedThreadPool(threads);
        for (Future<Void> worker : pool.invokeAll(workers)) {
            worker.get();
        }
        pool.shutdown();
        return new Rates(locks.sum() / seconds, handoffs.sum() / seconds);
    }

    private static void runLocked(Lock lock, Runnable task) {
        lock.lock();
        task.run();
        lock.unlock();
    }

    private static final class HoldfastLibrary implements Library {
        private final Holdfast client;

        HoldfastLibrary(String address) {
            client = Holdfast.builder().addresses(address).build();
        }

        @Override
        public void locked(String key, Runnable task) {
            runLocked(client.lock(key), task);
        }
    }

    private static final class RedissonLibrary implements Library {
        private final RedissonClient client;

        RedissonLibrary(String address) {
            Config config = new Config();
            config.useSingleServer().setAddress("redis://" + address);
            client = Redisson.create(config);
        }

        @Override
        public void locked(String key, Runnable task) {
            runLocked(client.getLock(key), task);
        }
    }

    private static final class CuratorLibrary implements Library {
        private final CuratorFramework client;

        CuratorLibrary(String address) {
            client = CuratorFrameworkFactory.newClient(address, new RetryOneTime(100));
            client.start();
        }

        @Override
        public void locked(String key, Runnable task) throws Exception {
            InterProcessMutex mutex = new InterProcessMutex(client, "/" + key);
            mutex.acquire();
            task.run();
            mutex.release();
        }
    }
}
