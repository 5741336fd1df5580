package holdfast;

import static holdfast.Time.FOREVER;

/** Moves a bound lock to a connection to the active node, or confirms that it has left the previous Raft leader. */
final class Reattach extends HoldCall {
    Reattach(Hold hold) {
        super(hold);
    }

    @Override
    String name() {
        return "reattach \"" + hold.ticket.key + "\"";
    }

    @Override
    long outageLimit() {
        return FOREVER; // the loss of the lock ends it
    }

    @Override
    void sendTo(Connection connection) {
        send(connection, hold.ticket.reattach(hold.takeEpoch()));
    }

    @Override
    void handle(Request answered, Reply reply) {
        if (reply.status == Reply.ERROR || reply.replaced) {
            fail(HoldfastException.of(name(), reply));
        } else if (reply.status != Reply.GRANTED || reply.token != hold.token) {
            if (reply.status == Reply.GRANTED) { // another process has reused a caller's ticket
                Release.decline(core, hold.ticket, reply.token, answered.connection());
            }
            hold.lose(LossReason.DENIED);
        } else if (hold.isHeld()) {
            hold.confirm(answered, reply);
            succeed(true);
        }
    }

    @Override
    void onFinish(boolean succeeded) {
        if (request != null && request.connection().isOpen()) { // it waits if the node has the ticket in its queue again
            Withdrawal.cancel(request);
        }
        super.onFinish(succeeded);
    }
}
