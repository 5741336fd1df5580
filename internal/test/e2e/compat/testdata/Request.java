import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.HoldfastException;
import holdfast.LockOptions;
import holdfast.NotAcquiredException;
import java.time.Duration;

/** Leaves a key held under a request's label, and prints the errors of a second acquire and of an expiry. */
public final class Request {
    public static void main(String[] args) throws Exception {
        LockOptions options = LockOptions.defaults();
        String token = System.getenv("HOLDFAST_AUTH_TOKEN");
        try (Holdfast client = Holdfast.builder().addresses(args[0].split(",")).authToken(token).owner("service").build()) {
            client.acquire("java", options.maxWait(Duration.ofSeconds(1)).owner("request-7")).releaseAfter(Duration.ofMinutes(10));
            try {
                client.acquire("java", options.maxWait(Duration.ofMillis(50)));
            } catch (NotAcquiredException e) {
                System.out.println(e.getMessage());
            }
            try (Grant grant = client.acquire("java/short", options.lease(Duration.ofSeconds(2)))) {
                while (grant.isHeld()) {
                    Thread.sleep(50);
                }
            }
        } catch (HoldfastException e) {
            System.out.println(e.getMessage());
        }
    }
}
