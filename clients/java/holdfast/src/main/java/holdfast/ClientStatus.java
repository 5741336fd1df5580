package holdfast;

import java.util.List;

/**
 * What a client is connected to, and how many locks it holds.
 *
 * @param active the name of the active node; empty while the client is not connected to one that serves, or refuses its list of addresses
 * @param held the number of grants
 * @param connections those to the configured addresses, followed by any others that are open
 */
public record ClientStatus(String active, int held, List<ConnectionStatus> connections) {
    /** Copies the list. */
    public ClientStatus {
        connections = List.copyOf(connections);
    }
}
