import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import java.time.Duration;

/** Takes a lock, prints its token, and holds it until its input ends. */
public final class Hold {
    public static void main(String[] args) throws Exception {
        Duration lease = Duration.ofMinutes(10);
        try (Holdfast client = Holdfast.builder().addresses(args[0].split(",")).build();
                Grant grant = client.acquire(args[1], LockOptions.defaults().lease(lease))) {
            System.out.println(grant.token());
            System.in.readAllBytes();
            grant.extend(lease);
        }
    }
}
