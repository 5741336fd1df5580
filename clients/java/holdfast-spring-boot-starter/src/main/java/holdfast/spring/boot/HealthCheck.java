package holdfast.spring.boot;

import holdfast.ClientStatus;
import holdfast.Holdfast;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.BiFunction;

/** Describes the client's health without blocking, for either of Spring Boot's health APIs. */
record HealthCheck(Holdfast holdfast) {
    HealthCheck {
        holdfast.status(); // from now on, an idle client follows a failover
    }

    /** Passes the status code and the details to {@code toHealth}. */
    <H> H run(BiFunction<String, Map<String, Object>, H> toHealth) {
        ClientStatus status = holdfast.status();
        Map<String, Object> details = new LinkedHashMap<>();
        details.put("active", status.active());
        details.put("held", status.held());
        details.put("connections", status.connections());
        return toHealth.apply(status.active().isEmpty() ? "DOWN" : "UP", details);
    }
}
