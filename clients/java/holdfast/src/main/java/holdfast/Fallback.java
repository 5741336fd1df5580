package holdfast;

import java.io.IOException;
import java.net.InetAddress;
import java.util.List;

/** Watches a connection to a remembered IP address, and replaces it once its name turns out to lead elsewhere. */
final class Fallback {
    private final Core core;
    private final Connection old;
    private final Expectation expectation;
    private List<InetAddress> newAddresses = List.of(); // empty until a lookup succeeds
    private long nextDial;

    /** {@code expectation} is that of the dial by name. */
    Fallback(Core core, Connection old, Expectation expectation) {
        this.core = core;
        this.old = old;
        this.expectation = expectation;
        nextDial = core.loop.running() + core.config.reconnect();
    }

    void onResolved(List<InetAddress> ips) {
        if (newAddresses.isEmpty()) {
            nextDial = core.loop.running() + Pool.REDIAL; // the dial by name goes first, unless it has timed out
        }
        newAddresses = ips;
        if (ips.contains(old.ip)) {
            old.fallback = null;
        }
    }

    /** Closes the connection if a new address has welcomed the client, and otherwise dials when that is due. */
    void advance() {
        if (old.isClosed()) {
            return;
        }
        for (Connection c : core.pool.connections) {
            if (c.isOpen() && !c.isSilent() && c.address.equals(old.address) && newAddresses.contains(c.ip) && !leadsBack(c)) {
                moveTo(c);
                return;
            }
        }
        if (core.loop.running() >= nextDial) {
            nextDial = core.loop.running() + Time.jitter(core.config.reconnect());
            core.pool.dialExtra(old.address, null, expectation); // which repeats the lookup
            newAddresses.forEach(ip -> core.pool.dialExtra(old.address, ip, expectation));
        }
    }

    /** Whether {@code fresh} is still starting, or a standby of the old node. A move there could cost a bound lock. */
    private boolean leadsBack(Connection fresh) {
        return !fresh.welcome.active() && (fresh.cluster.isEmpty() || (core.pool.isServing(old) && fresh.cluster.equals(old.cluster)));
    }

    private void moveTo(Connection fresh) {
        IOException cause = new IOException("the name " + old.address.host() + " leads to another address now");
        Expectation oldCluster = Expectation.lastSeen(old.cluster, old.welcome.instance());
        old.close(cause);
        boolean sameCluster = !old.cluster.isEmpty() && old.cluster.equals(fresh.cluster); // its welcome may predate its ID
        if (!sameCluster && oldCluster.check(fresh.welcome) != null && core.config.addresses().contains(old.address)) {
            core.pool.leave(oldCluster, fresh, cause); // the nodes to which the old address has led
        }
        core.pool.dialer.remember(fresh);
    }
}
