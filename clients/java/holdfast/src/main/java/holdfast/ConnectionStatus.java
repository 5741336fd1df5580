package holdfast;

/**
 * The state of one connection.
 *
 * @param address the host and port
 * @param node the name of the node that last responded there, or empty
 * @param state whether it is open, and leads to the active node
 * @param pending the number of requests in flight
 * @param error why it is disconnected, or empty
 */
public record ConnectionStatus(String address, String node, State state, int pending, String error) {
    /** The states of a connection. */
    public enum State {
        /** It leads to the active node. */
        CONNECTED,
        /** It leads to a node that is not known to be active. */
        STANDBY,
        /** It is not open. */
        DISCONNECTED
    }
}
