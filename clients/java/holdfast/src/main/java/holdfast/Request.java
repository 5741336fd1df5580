package holdfast;

/**
 * A request that has been sent.
 *
 * @param sent a time before the node can have read it
 * @param pingInterval how often its connection is pinged while it is pending
 */
record Request(Connection connection, int id, char op, long sent, long pingInterval) {
    /** Gets a request's outcome, on the I/O thread. */
    interface Receiver {
        void onReply(Request request, Reply reply);

        /** The connection ended first, so the node may or may not execute the request. */
        default void onDrop(Request request) {}
    }

    static final Receiver IGNORE = (request, reply) -> { };
}
