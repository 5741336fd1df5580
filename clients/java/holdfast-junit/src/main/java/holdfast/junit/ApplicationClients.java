package holdfast.junit;

import holdfast.ClientStatus;
import holdfast.Holdfast;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.core.PriorityOrdered;

/** Ties the clients of a Spring application to its test server. Its priority makes it see those that are created for advisors. */
final class ApplicationClients implements DestructionAwareBeanPostProcessor, PriorityOrdered {
    private final TestServer server;

    ApplicationClients(TestServer server) {
        this.server = server;
    }

    /** Refuses a client of other nodes, on which the test would take real locks. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (!(bean instanceof Holdfast client)) {
            return bean;
        }
        if (usesOtherNodes(client)) {
            client.closeNow();
            throw new IllegalStateException("the bean \"" + name + "\" does not use the test server: build it with the property "
                    + "holdfast.addresses, or let the starter provide the client");
        }
        server.adopt(client);
        return bean;
    }

    private boolean usesOtherNodes(Holdfast client) {
        ClientStatus status = client.status(); // null for a mock
        return status != null && status.connections().stream().anyMatch(connection -> !connection.address().equals(server.address()));
    }

    @Override
    public boolean requiresDestruction(Object bean) {
        return bean instanceof Holdfast;
    }

    /** Spring's own call of {@code close} would wait for the locks that a test has left. */
    @Override
    public void postProcessBeforeDestruction(Object client, String name) {
        server.allowCleanup();
        ((Holdfast) client).closeNow();
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }
}
