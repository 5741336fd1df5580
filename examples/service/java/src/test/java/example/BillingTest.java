package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.junit.HoldfastExtension;
import holdfast.junit.TestServer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(HoldfastExtension.class)
class BillingTest {
    @Test
    void lostLock(TestServer server) {
        Billing billing = new Billing(server.client(), (customer, token) -> server.expire("customers/42"), Duration.ZERO);
        assertEquals(500, billing.bill("42", "request-1"));
    }

    @Test
    void busyCustomer(TestServer server) throws Exception {
        Billing billing = new Billing(server.client(), (customer, token) -> {}, Duration.ZERO);
        server.client().withLock("customers/42", other -> assertEquals(409, billing.bill("42", "request-1")));
    }

    @Test
    void busyInnerLock(TestServer server) throws Exception {
        Holdfast locks = server.client();
        LockOptions noWait = LockOptions.defaults().maxWait(Duration.ZERO);
        Billing billing = new Billing(locks, (customer, token) -> locks.withLock("stock", noWait, grant -> {}), Duration.ZERO);
        server.client().withLock("stock", other -> assertEquals(500, billing.bill("42", "request-1")));
    }

    @Test
    void requestWaitsForItsCustomer(TestServer server) throws Exception {
        Billing.Ledger checkHolder = (customer, token) ->
            assertEquals(List.of(new TestServer.Holder("request-1", token)), server.holders("customers/42"));
        Billing billing = new Billing(server.client(), checkHolder, Duration.ofMinutes(1));
        Grant other = server.client().acquire("customers/42");
        CompletableFuture<Integer> status = CompletableFuture.supplyAsync(() -> billing.bill("42", "request-1"));
        server.awaitQueued("customers/42", 1);
        other.close();
        assertEquals(200, status.get());
    }

    @Test
    void outage(TestServer server) throws Exception {
        server.startOutage();
        Billing billing = new Billing(server.client(), (customer, token) -> {}, Duration.ZERO);
        assertEquals(503, billing.bill("42", "request-1"));
        server.endOutage();
        assertEquals(200, billing.bill("42", "request-2"));
    }

    @Test
    void outageAfterTheWork(TestServer server) {
        Holdfast locks = server.client(builder -> builder.releaseRetry(Duration.ofMillis(100)));
        Billing billing = new Billing(locks, (customer, token) -> server.startOutage(), Duration.ZERO);
        assertEquals(200, billing.bill("42", "request-1"));
    }
}
