import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.HoldfastException;
import holdfast.LockOptions;
import java.time.Duration;

/** Holds a lock while another acquire is refused for longer than its lease, and prints that error. */
public final class Late {
    public static void main(String[] args) throws Exception {
        LockOptions options = LockOptions.defaults();
        String token = System.getenv("HOLDFAST_AUTH_TOKEN");
        try (Holdfast client = Holdfast.builder().addresses(args[0].split(",")).authToken(token).build();
                Grant other = client.acquire("other", options.shared().lease(Duration.ofSeconds(6)).autoExtend())) {
            try {
                client.acquire("leader", options.value("v").maxWait(Duration.ofSeconds(Long.parseLong(args[1]))));
            } catch (HoldfastException e) {
                System.out.println(e.getMessage());
            }
            System.out.println(other.isHeld() ? "still held" : "lost");
        }
    }
}
