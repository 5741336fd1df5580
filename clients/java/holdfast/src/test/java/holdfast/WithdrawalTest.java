package holdfast;

import static holdfast.testing.Cluster.await;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class WithdrawalTest extends ServerTestBase {
    @Test
    void retryTimeCountsFromEndOfAcquire() throws Exception {
        client.close();
        client = server.builder().releaseRetry(Duration.ofMillis(1)).build();
        Grant grant = client.acquire(key, DEFAULTS.lease(Duration.ofMinutes(5)));
        Core core = grant.hold.core;
        await("both connections", () -> CompletableFuture.supplyAsync(
                () -> core.pool.connections.stream().filter(core.pool::isServing).count() == 2, core.loop::execute).get());
        core.loop.execute(() -> { // as if the grant had never arrived
            Ticket ticket = grant.hold.ticket;
            ticket.heldToken = 0;
            Connection connection = core.pool.pick();
            Withdrawal.abandon(core, ticket, connection.send(ticket.giveUp(true), Connection.PROMPT, Request.IGNORE), false);
            long abandoned = System.nanoTime();
            await("the retry time", () -> System.nanoTime() - abandoned > 5 * Time.MILLI);
            connection.close(new IOException("dropped"));
        });
        await("the release", this::isFree);
    }
}
