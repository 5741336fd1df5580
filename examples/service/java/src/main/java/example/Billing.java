package example;

import holdfast.Holdfast;
import holdfast.HoldfastException;
import holdfast.LockOptions;
import holdfast.NoActiveException;
import holdfast.NotAcquiredException;
import java.io.IOException;
import java.time.Duration;
import java.util.logging.Logger;

/** Writes one invoice at a time for each customer. */
record Billing(Holdfast locks, Ledger ledger, Duration maxWait) {
    private static final Logger LOG = Logger.getLogger("billing");

    interface Ledger {
        void writeInvoice(String customer, long token) throws IOException, InterruptedException;
    }

    /** Returns the HTTP status of the response. */
    int bill(String customer, String requestId) {
        LockOptions options = LockOptions.defaults()
            .lease(Duration.ofSeconds(15)).maxHold(Duration.ofMinutes(1)).maxWait(maxWait).owner(requestId);
        try {
            // withLock extends the lease, and interrupts the work if the lock is lost.
            locks.withLock("customers/" + customer, options, grant -> ledger.writeInvoice(customer, grant.token()));
            return 200;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return 500;
        } catch (Exception e) {
            LOG.warning("request " + requestId + ": " + e);
            if (e instanceof HoldfastException failure && failure.isReleaseFailure()) {
                return 200;
            }
            if (e instanceof NoActiveException || e.getCause() instanceof NoActiveException) {
                return 503;
            }
            return e instanceof NotAcquiredException ? 409 : 500;
        }
    }
}
