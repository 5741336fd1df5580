import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.NotAcquiredException;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/** Uses what release 0839d18 added to the Java client. */
public final class Main {
    public static void main(String[] args) throws Exception {
        Holdfast client = Holdfast.builder().addresses(args[0].split(",")).build();
        String key = "java/" + UUID.randomUUID(); // it stays held
        LockOptions scheduled = LockOptions.defaults().holdAtLeast(Duration.ofMinutes(10)).owner("request\n7");
        Holdfast.Result<Long> done = client.tryCallWithLock(key, scheduled, Grant::token);
        check(done.isDone() && done.error().isEmpty() && done.get() > 0, "the work is done");
        check(client.holders(key).list().get(0).owner().equals("request_7"), "the label is repaired");

        Holdfast.Result<Void> busy = client.tryWithLock(key, grant -> check(false, "the key stays held"));
        check(busy.isBusy() && !busy.isUnavailable() && !busy.isLost(), "the key is busy");
        check(busy.error().orElseThrow() instanceof NotAcquiredException, "the result has the error");

        CompletableFuture<Grant> stopped = new CompletableFuture<>();
        try (Grant grant = client.acquire("java/shutdown", LockOptions.defaults().onStop(stopped::complete))) {
            client.prepareClose();
            client.stopWorkAfter(Duration.ofMillis(1));
            check(stopped.get().token() == grant.token(), "the callback gets the grant");
            grant.extend(Duration.ofMinutes(1));
        }
        client.closeNow();
    }

    private static void check(boolean ok, String claim) {
        if (!ok) {
            throw new AssertionError("not true: " + claim);
        }
    }
}
