package example;

import holdfast.Holdfast;
import holdfast.LockOptions;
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
        var options = LockOptions.defaults()
            .lease(Duration.ofSeconds(15)).maxHold(Duration.ofMinutes(1)).maxWait(maxWait).owner(requestId);
        try {
            var result = locks.tryWithLock("customers/" + customer, options,
                grant -> ledger.writeInvoice(customer, grant.token()));
            result.error().ifPresent(error -> LOG.warning("request " + requestId + ": " + error));
            return result.isDone() ? 200 : result.isBusy() ? 409 : result.isUnavailable() ? 503 : 500;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return 500;
        } catch (Exception e) { // a framework does this for you
            LOG.warning("request " + requestId + ": " + e);
            return 500;
        }
    }
}
