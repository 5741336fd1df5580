import holdfast.FencedLock;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.NotAcquiredException;
import java.time.Duration;
import java.util.UUID;

/** Uses what release 95af27b added to the Java client. */
public final class Main {
    public static void main(String[] args) throws Exception {
        String key = "java/" + UUID.randomUUID();
        try (Holdfast client = Holdfast.builder().addresses(args[0].split(",")).build()) {
            FencedLock lock = client.lock(key);
            lock.lockWithin(Duration.ofMinutes(1));
            lock.lockWithin(Duration.ZERO);
            lock.unlock();
            lock.unlock();
            try (Grant other = client.acquire(key)) {
                lock.lockWithin(Duration.ZERO);
                throw new AssertionError("the key has two holders");
            } catch (NotAcquiredException expected) {
                // the key is busy
            }
        }
    }
}
