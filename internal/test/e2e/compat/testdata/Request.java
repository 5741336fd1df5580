import holdfast.Holdfast;
import holdfast.HoldfastException;
import holdfast.LockOptions;
import java.time.Duration;

/** Leaves a key held under a request's label, and prints the error of a second acquire. */
public final class Request {
    public static void main(String[] args) throws Exception {
        LockOptions options = LockOptions.defaults();
        String token = System.getenv("HOLDFAST_AUTH_TOKEN");
        try (Holdfast client = Holdfast.builder().addresses(args[0].split(",")).authToken(token).owner("service").build()) {
            client.acquire("java", options.maxWait(Duration.ofSeconds(1)).owner("request-7")).releaseAfter(Duration.ofMinutes(10));
            client.acquire("java", options.maxWait(Duration.ofMillis(50)));
        } catch (HoldfastException e) {
            System.out.println(e.getMessage());
        }
    }
}
