package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Looks for the active node, once for all calls: it probes the nodes that are connected, and dials those that are not. */
final class Discovery {
    private static final byte[] PROBE_KEY = "holdfast-ready".getBytes(UTF_8);
    private static final long FIRST_PAUSE = 30 * MILLI;
    private static final long MAX_PAUSE = 200 * MILLI;
    private static final long SILENT_PAUSE = 50 * MILLI; // the longest while a connection is silent, because it adds to a failover
    private static final long LONG_OUTAGE = 10 * SECOND; // after which it polls once a second
    private static final int MAX_MEMBERS = 64;

    private record Member(String name, Address address, Expectation expectation) {}

    private record Redial(String target, long due) {}

    private final Core core;
    private final Pool pool;
    private final Set<Connection> probed = new HashSet<>(); // whose probe is pending
    private final Map<Address, Redial> redials = new HashMap<>(); // of the standbys that have redirected since a node last served
    private List<Member> members = List.of();
    private boolean searching;
    private boolean unreachedTarget; // since the last dials, a redirect has named a node that is not connected
    private long since;
    private long pause;
    private long nextProbes;
    private long nextDials;
    private long nextScouts;

    Discovery(Core core, Pool pool) {
        this.core = core;
        this.pool = pool;
    }

    /** Takes the list of nodes from a push. */
    void onMembers(Reply push) {
        List<Member> list = new ArrayList<>();
        for (String entry : push.nodes.split(" ", MAX_MEMBERS)) {
            int equals = entry.indexOf('=');
            int hash = entry.lastIndexOf('#');
            Address address = equals > 0 && hash > equals ? Address.parse(entry.substring(equals + 1, hash)) : null;
            if (address != null) {
                list.add(new Member(entry.substring(0, equals), address, Expectation.lastSeen(push.cluster, entry.substring(hash + 1))));
            }
        }
        members = list;
    }

    /** Whether the connection has its node's own address, so that it passes through no standby or load balancer. */
    boolean isDirect(Connection connection) {
        for (Member member : members) {
            if (member.name.equals(connection.welcome.node()) && member.address.equals(connection.address)) {
                return true;
            }
        }
        return false;
    }

    boolean isMember(Address address) {
        return members.stream().anyMatch(member -> member.address.equals(address));
    }

    /** Dials the node that a redirect names, unless it is connected. Only a welcome or a probe makes it the active node. */
    void onRedirect(Connection from, Reply redirect) {
        if (isConnected(redirect.node)) {
            return;
        }
        unreachedTarget |= !redirect.node.isEmpty();
        Address address = Address.parse(redirect.address);
        boolean configured = false;
        for (Endpoint endpoint : pool.endpoints) {
            boolean named = endpoint.address.equals(address);
            if (named || endpoint.node.equals(redirect.node)) {
                configured |= named && (endpoint.connection == null || !endpoint.connection.isOpen());
                endpoint.hurry();
            }
        }
        if (address != null && !configured) {
            dial(address, Expectation.redirectedFrom(from.cluster));
        }
        if (!redirect.node.isEmpty()) {
            redialStandby(from, redirect.node);
        }
    }

    /**
     * Dials a standby again whose target stays out of reach, because it can forward only a new connection. A target that has been
     * at a configured address is more likely down, so then the client waits out a failover before it adds load to the standby.
     */
    private void redialStandby(Connection standby, String target) {
        long now = core.loop.running();
        Redial redial = redials.get(standby.address);
        if (redial == null || !redial.target.equals(target)) {
            long delay = isConfigured(target) ? core.config.reconnect() : Pool.REDIAL;
            redials.put(standby.address, new Redial(target, now + delay));
        } else if (now >= redial.due) {
            redials.put(standby.address, new Redial(target, now + Math.max(core.config.reconnect(), Pool.REDIAL)));
            dial(standby.address, standby.expectation);
        }
    }

    /** A node serves, so a later redirect begins a new outage. */
    void onActive() {
        redials.clear();
    }

    /** Returns to the pace of a short outage, for a call that has little time. A search that begins later does so anyway. */
    void hurry() {
        since = core.loop.running();
        pause = Math.min(pause, MAX_PAUSE);
        nextProbes = Math.min(nextProbes, since + FIRST_PAUSE);
        nextDials = Math.min(nextDials, since + Pool.REDIAL);
    }

    /** Runs the steps that are due, if the pool needs an active node. Returns the time until the next. */
    long poll(boolean needed) {
        if (!needed) {
            searching = false;
            return FOREVER;
        }
        long now = core.loop.running();
        if (!searching) {
            searching = true;
            since = now;
            pause = FIRST_PAUSE;
            nextProbes = now;
            nextDials = now;
            nextScouts = now + core.config.reconnect();
        }
        boolean longOutage = now - since >= LONG_OUTAGE;
        if (now >= nextProbes) {
            nextProbes = now + Time.jitter(pause);
            pause = Math.min(2 * pause, longOutage ? SECOND : maxPause());
            probeAll();
        }
        if (now >= nextDials) {
            long interval = longOutage ? SECOND : Pool.REDIAL + 10 * MILLI;
            nextDials = now + interval;
            dialMissing();
            if (now > since && suspectsBalancer(now)) {
                nextScouts = now + core.config.reconnect();
                scout();
            }
            unreachedTarget = false;
        }
        return Math.min(nextProbes, nextDials) - now;
    }

    private long maxPause() {
        return pool.connections.stream().anyMatch(Connection::isSilent) ? SILENT_PAUSE : MAX_PAUSE;
    }

    private void probeAll() {
        Set<Address> silent = new HashSet<>();
        for (Connection connection : pool.connections) {
            if (connection.isSilent() && members.isEmpty()) { // outside a cluster, its sibling leads to the same node
                silent.add(connection.address);
            }
        }
        for (Connection c : pool.connections) {
            if (c.isOpen() && !c.isSilent() && !silent.contains(c.address) && !(pool.hasRoute() && pool.isUnavailable(c))) {
                probe(c);
            }
        }
    }

    /** Asks whether the connection's node is active. Only that one says that nobody holds a key with token 0. */
    void probe(Connection connection) {
        probed.removeIf(Connection::isClosed);
        if (probed.add(connection)) {
            connection.send(Frame.release(PROBE_KEY, 0), Connection.PROMPT, (request, reply) -> {
                probed.remove(connection);
                if (reply.status == Reply.NOT_HELD) {
                    pool.onActive(request);
                }
            });
        }
    }

    private void dialMissing() {
        for (Endpoint endpoint : pool.endpoints) {
            endpoint.hurry();
        }
        for (Member member : members) {
            if (!isConnected(member.name)) {
                dial(member.address, member.expectation);
            }
        }
    }

    /** Whether a configured address may be a load balancer, a forwarding standby or a name of several nodes. */
    private boolean suspectsBalancer(long now) {
        if (members.isEmpty()) {
            return !pool.hasRoute() && (unreachedTarget || now >= nextScouts);
        }
        return !members.stream().allMatch(member -> isConfigured(member.name));
    }

    /** Whether a configured address last led to the node. */
    private boolean isConfigured(String node) {
        return pool.endpoints.stream().anyMatch(endpoint -> endpoint.node.equals(node));
    }

    /** Connects to the configured addresses again, which may then lead to another node. */
    private void scout() {
        for (Endpoint endpoint : pool.endpoints) {
            Connection connection = endpoint.connection;
            if (connection != null && !isDirect(connection)) {
                pool.dialExtra(endpoint.address, null, Expectation.ANY);
            }
        }
    }

    private void dial(Address address, Expectation expectation) {
        if (core.config.addresses().contains(address)) {
            pool.dialExtra(address, null, Expectation.ANY);
        } else if (!core.config.configuredOnly()) {
            pool.dialExtra(address, null, expectation);
        }
    }

    private boolean isConnected(String node) {
        for (Connection connection : pool.connections) {
            if (connection.isOpen() && !connection.isSilent() && connection.welcome.node().equals(node)) {
                return true;
            }
        }
        return false;
    }
}
