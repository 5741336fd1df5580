import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.junit.HoldfastExtension;
import holdfast.junit.TestServer;
import io.micrometer.core.instrument.MeterRegistry;
import java.io.PrintWriter;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.health.actuate.endpoint.HealthEndpoint;
import org.springframework.boot.health.contributor.Status;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.integration.support.locks.LockRegistry;

/** Uses the JUnit extension and the Spring Boot starter of release 565e260. */
@ExtendWith(HoldfastExtension.class)
public final class Kit {
    private static final Duration MINUTE = Duration.ofMinutes(1);

    @EnableAutoConfiguration
    static class Application {}

    public static void main(String[] args) {
        SummaryGeneratingListener listener = new SummaryGeneratingListener();
        LauncherFactory.create().execute(
                LauncherDiscoveryRequestBuilder.request().selectors(DiscoverySelectors.selectClass(Kit.class)).build(), listener);
        listener.getSummary().printFailuresTo(new PrintWriter(System.err));
        System.exit(listener.getSummary().getTestsSucceededCount() == 2 ? 0 : 1);
    }

    @Test
    void extension(TestServer server) throws Exception {
        Grant grant = server.client(builder -> builder.owner("ann")).acquire("job");
        server.startOutage();
        assertEquals(List.of(new TestServer.Holder("ann", grant.token())), server.holders("job"));
        server.endOutage();

        CompletableFuture<Grant> waiter = server.client().acquireAsync("job", LockOptions.defaults().lease(Duration.ofSeconds(30)));
        server.awaitQueued("job", 1, MINUTE);
        server.expire("job");
        assertTrue(waiter.get().token() > grant.token());
    }

    @Test
    void starter() throws Exception {
        try (TestServer server = TestServer.start();
                ConfigurableApplicationContext context = SpringApplication.run(Application.class,
                        "--holdfast.addresses=" + server.address(), "--holdfast.owner=shop", "--holdfast.key-prefix=shop/",
                        "--holdfast.ssl.enabled=false", "--holdfast.reconnect=1s", "--holdfast.release-retry=5s",
                        "--holdfast.ping-interval=5s", "--holdfast.ping-timeout=30s", "--holdfast.patient=true",
                        "--holdfast.configured-addresses-only=true")) {
            try (Grant grant = context.getBean(Holdfast.class).acquire("job")) {
                assertEquals(List.of(new TestServer.Holder("shop", grant.token())), server.holders("job"));
            }
            LockConfiguration report = new LockConfiguration(Instant.now(), "report", MINUTE, Duration.ZERO);
            SimpleLock lock = context.getBean(LockProvider.class).lock(report).orElseThrow();
            assertEquals(1, server.holders("shop/report").size());
            lock.unlock();
            LockRegistry<?> registry = context.getBean(LockRegistry.class);
            registry.executeLocked("order", () -> assertEquals(1, server.holders("shop/order").size()));

            assertEquals(Status.UP, context.getBean(HealthEndpoint.class).healthForPath("holdfast").getStatus());
            MeterRegistry meters = context.getBean(MeterRegistry.class);
            for (String name : List.of("wait", "hold", "losses", "release.failures")) {
                assertTrue(meters.find("holdfast.lock." + name).meter() != null, name);
            }
        }
    }
}
