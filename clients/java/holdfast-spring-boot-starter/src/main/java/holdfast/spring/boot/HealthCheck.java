package holdfast.spring.boot;

import holdfast.ClientStatus;
import holdfast.Holdfast;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;

/** Describes the client's health without blocking. */
record HealthCheck(Holdfast holdfast) implements HealthIndicator {
    HealthCheck {
        holdfast.status(); // from now on, an idle client follows a failover
    }

    @Override
    public Health health() {
        ClientStatus status = holdfast.status();
        return (status.active().isEmpty() ? Health.down() : Health.up())
                .withDetail("active", status.active())
                .withDetail("held", status.held())
                .withDetail("connections", status.connections())
                .build();
    }
}
