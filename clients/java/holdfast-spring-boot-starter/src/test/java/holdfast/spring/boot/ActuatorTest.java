package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static java.time.Duration.ofSeconds;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.boot.health.contributor.Status.DOWN;
import static org.springframework.boot.health.contributor.Status.UP;

import holdfast.Event;
import holdfast.Grant;
import holdfast.ConnectionStatus.State;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.NoActiveException;
import holdfast.testing.Cluster;
import holdfast.testing.Relay;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.health.actuate.endpoint.HealthDescriptor;
import org.springframework.boot.health.actuate.endpoint.HealthEndpoint;
import org.springframework.boot.health.actuate.endpoint.IndicatedHealthDescriptor;
import org.springframework.boot.health.contributor.Health;
import org.springframework.context.ConfigurableApplicationContext;

/** The health indicator and the metrics. */
class ActuatorTest extends ApplicationTestBase {
    @Test
    void frozenNodeAffectsHealthButNotLiveness() {
        try (var application = start(Plain.class, "holdfast.ping-interval=100ms", "holdfast.ping-timeout=500ms",
                "management.endpoint.health.probes.enabled=true")) {
            await("UP", () -> health(application, "holdfast").getStatus().equals(UP));
            server.freeze(0);
            try {
                await("DOWN", () -> health(application, "holdfast").getStatus().equals(DOWN));
                assertEquals(UP, health(application, "liveness").getStatus());
                String details = ((IndicatedHealthDescriptor) health(application, "holdfast")).getDetails().toString();
                assertTrue(details.contains(server.address(0)), details);
                assertFalse(details.contains(Cluster.TOKEN), details);
            } finally {
                server.thaw(0);
            }
            await("UP again", () -> health(application, "holdfast").getStatus().equals(UP));
        }
    }

    @Test
    void healthIndicatorCanBeTurnedOff() {
        try (var application = start(Plain.class, "management.health.holdfast.enabled=false")) {
            assertFalse(application.containsBean("holdfastHealthIndicator"));
        }
    }

    @Test
    void recordsMetricsWithoutKeys() throws Exception {
        try (var application = start(Plain.class, "holdfast.release-retry=100ms")) {
            Holdfast client = application.getBean(Holdfast.class);
            MeterRegistry registry = application.getBean(MeterRegistry.class);
            client.acquire("orders/1");
            client.tryAcquire("orders/1");
            server.forceRelease("orders/1");
            await("the loss", () -> registry.get("holdfast.lock.losses").counter().count() == 1);
            Grant grant = client.acquire("orders/2");
            server.freeze(0);
            try {
                assertThrows(NoActiveException.class, grant::close);
            } finally {
                server.thaw(0);
            }
            await("the failure", () -> registry.get("holdfast.lock.release.failures").counter().count() == 1);
            assertEquals(2, registry.get("holdfast.lock.wait").tag("outcome", "acquired").timer().count());
            assertEquals(1, registry.get("holdfast.lock.wait").tag("outcome", "not_acquired").timer().count());
            assertEquals(2, registry.get("holdfast.lock.hold").timer().count());
            registry.forEachMeter(meter -> assertFalse(meter.getId().toString().contains("orders")));
        }
    }

    @ParameterizedTest
    @CsvSource({"ACQUIRED, 7 0 0 0 0", "NOT_ACQUIRED, 0 7 0 0 0", "RELEASED, 0 0 7 0 0", "LOST, 0 0 7 1 0", "RELEASE_FAILED, 0 0 0 0 1",
        "CONNECTED, 0 0 0 0 0", "DISCONNECTED, 0 0 0 0 0"})
    void eventChangesOnlyItsOwnMeters(Event.Kind kind, String expected) {
        MeterRegistry registry = new SimpleMeterRegistry();
        new HoldfastMetrics(registry).record(new Event(kind, "key", ofSeconds(7), ""));
        assertEquals(expected, "%.0f %.0f %.0f %.0f %.0f".formatted(
                registry.get("holdfast.lock.wait").tag("outcome", "acquired").timer().totalTime(SECONDS),
                registry.get("holdfast.lock.wait").tag("outcome", "not_acquired").timer().totalTime(SECONDS),
                registry.get("holdfast.lock.hold").timer().totalTime(SECONDS),
                registry.get("holdfast.lock.losses").counter().count(), registry.get("holdfast.lock.release.failures").counter().count()));
    }

    @Test
    void healthDependsOnTheActiveNodeAndNotOnConnections() throws Exception {
        try (Relay dead = new Relay(server); Relay relay = new Relay(server)) {
            try (Holdfast client = server.builder().addresses(dead.address(), relay.address()).build()) {
                HealthCheck check = new HealthCheck(client);
                await("both connections", () -> client.status().connections().stream().allMatch(each -> each.state() == State.CONNECTED));
                dead.down();
                await("the disconnection", () -> client.status().connections().getFirst().state() == State.DISCONNECTED);
                client.acquire("health");
                Health health = check.health();
                assertEquals(List.of(UP, "n0", 1), List.of(health.getStatus(), health.getDetails().get("active"), health.getDetails().get("held")));
                relay.refuse("health", 6, Integer.MAX_VALUE); // unavailable
                client.acquireAsync("health", LockOptions.defaults().autoExtend());
                await("DOWN", () -> check.health().getStatus().equals(DOWN));
            }
        }
    }

    @Test
    void idleClientLooksForTheActiveNodeBeforeTheFirstCheck() throws Exception {
        Semaphore connections = new Semaphore(0);
        try (Relay relay = new Relay(server)) {
            relay.drop(Cluster.TOKEN, 2); // the first hellos
            try (Holdfast client = server.builder().addresses(relay.address()).reconnect(Duration.ofDays(1))
                    .observer(event -> connections.release()).build()) {
                new HealthCheck(client);
                assertTrue(connections.tryAcquire(20, SECONDS));
            }
        }
    }

    private static HealthDescriptor health(ConfigurableApplicationContext application, String path) {
        return application.getBean(HealthEndpoint.class).healthForPath(path);
    }
}
