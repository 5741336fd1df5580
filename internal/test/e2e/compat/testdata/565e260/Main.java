import holdfast.ClientStatus;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockLostException;
import holdfast.LockOptions;
import holdfast.LossReason;
import holdfast.NoActiveException;
import holdfast.ReleaseFailedException;

/** Uses what release 565e260 added to the Java client. */
public final class Main {
    public static void main(String[] args) throws Exception {
        LockOptions options = LockOptions.defaults().owner("request-7").delayClose();
        try (Holdfast client = Holdfast.builder().addresses(args[0].split(",")).owner("service").build();
                Grant grant = client.acquire("java/label", options)) {
            check(client.holders(grant.key()).list().get(0).owner().equals("request-7"), "the holder has the acquire's label");
            ClientStatus status = client.status();
            check(status.held() == 1 && !status.active().isEmpty() && !status.connections().isEmpty(), "the client has a status");
        }
        NoActiveException failure = new ReleaseFailedException("for a test");
        check(failure.isReleaseFailure(), "a failed release is an outage");
        check(new LockLostException("key", 8, LossReason.EXPIRED).reason() == LossReason.EXPIRED, "a loss has its reason");
    }

    private static void check(boolean ok, String claim) {
        if (!ok) {
            throw new AssertionError("not true: " + claim);
        }
    }
}
