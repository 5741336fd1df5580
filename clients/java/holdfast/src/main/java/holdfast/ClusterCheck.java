package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;

import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * Refuses a list of addresses that leads to two clusters, because each would grant a key. The cluster that responds first keeps its
 * connections, so that its locks are still extended and released. The refusal ends when either cluster is gone.
 */
final class ClusterCheck {
    /** How long a new client waits for the other listed addresses, beyond the time that its first connection took. */
    private static final long START_WAIT = 250 * MILLI;

    /** Why a connection to a second cluster is closed. */
    static final class Refusal extends ProtocolException {
        private static final long serialVersionUID = 1;

        Refusal(String reason) {
            super(reason);
        }
    }

    private final Core core;
    private final List<Endpoint> endpoints;
    private long startBy = FOREVER;
    private boolean started;
    private String conflict = "";

    ClusterCheck(Core core, List<Endpoint> endpoints) {
        this.core = core;
        this.endpoints = endpoints;
        started = core.config.addresses().size() == 1;
    }

    /** Whether calls may use the connections. Until then, the client waits for the first responses of the listed addresses. */
    boolean hasStarted() {
        return started;
    }

    boolean isRefused() {
        return !conflict.isEmpty();
    }

    /** Why the list is refused, or empty. */
    String conflict() {
        return conflict;
    }

    /** Returns why the connection, which has its welcome, must be closed, or null. */
    @Nullable String findConflict(Connection connection) {
        boolean listed = endpoints.stream().anyMatch(endpoint -> endpoint.owns(connection));
        if (!listed) {
            return null;
        }
        List<Connection> others = openConnections();
        if (!connection.isOpen() && endpoints.stream().anyMatch(endpoint -> endpoint.refused != null)) {
            // A failover can end all connections to the first cluster. Only a failed dial shows that it is gone.
            endpoints.stream().map(endpoint -> endpoint.lost).filter(Objects::nonNull).forEach(others::add);
        }
        return findConflict(connection.address, connection.welcome, connection.cluster, others);
    }

    /** The client's first connection is open. {@code onTime} runs when the wait for the other addresses is over. */
    void onFirstOpen(long connectTime, Runnable onTime) {
        if (!started) {
            startBy = core.loop.running() + START_WAIT + connectTime;
            core.loop.after(START_WAIT + connectTime, onTime);
        }
    }

    /** Judges the list by the present connections. */
    void update() {
        conflict = describeConflict();
        if (!started && startBy != FOREVER && !isRefused()) {
            started = core.loop.running() >= startBy || endpoints.stream().allMatch(this::isAccountedFor);
        }
    }

    /** Dials the addresses of the second cluster, which may be gone by now. */
    void redial() {
        for (Endpoint endpoint : endpoints) {
            if (endpoint.refused != null) {
                endpoint.dialSoon();
            }
        }
    }

    /** Whether the latest dial of that listed address was refused. */
    boolean hasRefused(Address address) {
        return endpoints.stream().anyMatch(endpoint -> endpoint.refused != null && endpoint.address.equals(address));
    }

    private boolean isAccountedFor(Endpoint endpoint) {
        return !endpoint.isInFirstDial() || core.pool.discovery.isMember(endpoint.address);
    }

    private String describeConflict() {
        for (Endpoint endpoint : endpoints) {
            Welcome refused = endpoint.refused;
            String reason = refused == null ? null : findConflict(endpoint.address, refused, refused.cluster(), openConnections());
            if (reason != null) {
                return endpoint.address + ": " + reason;
            }
        }
        return "";
    }

    private List<Connection> openConnections() {
        List<Connection> open = new ArrayList<>();
        for (Endpoint endpoint : endpoints) {
            if (endpoint.connection != null && endpoint.connection.isOpen()) {
                open.add(endpoint.connection);
            }
        }
        return open;
    }

    /** Compares the node at {@code address} with those of {@code others} that have another address. */
    private static @Nullable String findConflict(Address address, Welcome welcome, String cluster, List<Connection> others) {
        for (Connection other : others) {
            if (!other.address.equals(address) && isSeparate(welcome, cluster, other)) {
                return "node \"" + welcome.node() + "\" there and node \"" + other.welcome.node() + "\" at " + other.address
                        + " belong to two clusters (IDs \"" + cluster + "\" and \"" + other.cluster
                        + "\"): list the addresses of one cluster only";
            }
        }
        return null;
    }

    /** Different IDs are not enough, because they can differ within a priority cluster. */
    private static boolean isSeparate(Welcome welcome, String cluster, Connection other) {
        boolean idsDiffer = !cluster.isEmpty() && !other.cluster.isEmpty() && !cluster.equals(other.cluster);
        boolean sameProcess = !welcome.instance().isEmpty() && welcome.instance().equals(other.welcome.instance());
        return idsDiffer && !sameProcess && !welcome.hasPeer(other.welcome) && !other.welcome.hasPeer(welcome);
    }
}
