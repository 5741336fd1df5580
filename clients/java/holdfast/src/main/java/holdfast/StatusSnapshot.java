package holdfast;

import holdfast.ConnectionStatus.State;
import java.util.ArrayList;
import java.util.List;

/** A copy of the pool's state that any thread can read without waiting for the I/O thread. */
final class StatusSnapshot {
    private volatile ClientStatus latest = new ClientStatus("", 0, List.of());
    private volatile boolean watched;

    /** For any thread. */
    ClientStatus read(int held) {
        watched = true;
        ClientStatus status = latest;
        return new ClientStatus(status.active(), held, status.connections());
    }

    /** For any thread. Unlike {@link #read}, it starts no search. */
    boolean hasActiveNode() {
        return !latest.active().isEmpty();
    }

    /** Whether the program reads it. An idle client must then look for the active node, or it would report an outage that is over. */
    boolean isWatched() {
        return watched;
    }

    void update(Pool pool, String active) {
        List<ConnectionStatus> list = new ArrayList<>();
        List<Connection> extras = new ArrayList<>(pool.connections);
        for (Endpoint endpoint : pool.endpoints) {
            Connection connection = endpoint.connection;
            extras.remove(connection);
            list.add(connection != null && connection.isOpen() ? open(pool, connection) : disconnected(endpoint));
        }
        for (Connection extra : extras) {
            if (extra.isOpen()) {
                list.add(open(pool, extra));
            }
        }
        latest = new ClientStatus(active, 0, list);
    }

    private static ConnectionStatus open(Pool pool, Connection connection) {
        State state = pool.isServing(connection) ? State.CONNECTED : State.STANDBY;
        return new ConnectionStatus(connection.address.toString(), connection.welcome.node(), state, connection.pendingCount(), "");
    }

    private static ConnectionStatus disconnected(Endpoint endpoint) {
        String error = endpoint.failure == null ? "" : Pool.describe(endpoint.failure);
        return new ConnectionStatus(endpoint.address.toString(), endpoint.node, State.DISCONNECTED, 0, error);
    }
}
