package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.jspecify.annotations.Nullable;

/** Owns the connections, knows which of them lead to the active node, and holds back calls while none does. */
final class Pool {
    /** The shortest time between two dials of one address. */
    static final long REDIAL = 250 * MILLI;

    private static final long FRESH_DIAL = 500 * MILLI; // see dialAllowance
    private static final int MAX_EXTRAS = 24;
    private static final long IDLE_EXTRA = 10 * SECOND;
    private static final long MIN_TICK = 2 * MILLI;
    private static final long MAX_TICK = 100 * MILLI;
    private static final long WAKE_UP = 50 * MILLI; // for the other connections of a node that has just resumed

    private record Target(Address address, @Nullable InetAddress ip) {}

    final List<Connection> connections = new CopyOnWriteArrayList<>();
    final List<Endpoint> endpoints = new ArrayList<>();
    final Set<Address> slowLinks = new HashSet<>(); // see Handshake
    final Discovery discovery;
    final Dialer dialer;
    final ListCheck listCheck;
    final ClusterCheck clusterCheck;
    final FailoverClock failover;
    final OutageLog outageLog;
    final StatusSnapshot status = new StatusSnapshot();

    private final Core core;
    private final Loop loop;
    private final Set<Connection> serving = new LinkedHashSet<>(); // whose node has said that it is active
    private final Map<Call<?>, Long> parked = new LinkedHashMap<>(); // and since when
    private List<Connection> route = List.of(); // those of serving that get new requests
    private int turn;
    private String activeNode = "";
    private long connectTime = -1; // that the last connection took, with its lookup
    private String unavailableNode = "";
    private long unavailableUntil;
    private boolean doubtful; // a connection that is needed is silent, or its node is unavailable
    private @Nullable Request proof; // the latest request that has shown a node to be active
    private long proofAt;
    private String extraFailure = "";
    private long lastTick;
    private boolean closed;

    Pool(Core core) {
        this.core = core;
        loop = core.loop;
        discovery = new Discovery(core, this);
        dialer = new Dialer(core);
        List<Address> addresses = core.config.addresses();
        for (int i = 0; i < Math.max(addresses.size(), 2); i++) {
            endpoints.add(new Endpoint(core, addresses.get(i % addresses.size()), i / addresses.size()));
        }
        listCheck = new ListCheck(addresses, endpoints);
        clusterCheck = new ClusterCheck(core, endpoints);
        failover = new FailoverClock(loop);
        outageLog = new OutageLog(core);
        status.update(this, "");
    }

    /** Whether it has the active node, and no reason to look for another. */
    boolean isHealthy() {
        return !route.isEmpty() && !doubtful;
    }

    boolean isServing(Connection connection) {
        return serving.contains(connection);
    }

    boolean hasRoute() {
        return !route.isEmpty();
    }

    /** How long a call waits for a fresh dial in an outage that has outlasted a failover. */
    long dialAllowance() {
        return FRESH_DIAL + Math.max(connectTime, 0);
    }

    boolean isInFirstDials() {
        return endpoints.stream().anyMatch(Endpoint::isInFirstDial);
    }

    /** The latest {@link Endpoint#firstLookupEnd}. */
    long firstLookupsEnd() {
        long end = -FOREVER;
        for (Endpoint endpoint : endpoints) {
            end = Math.max(end, endpoint.firstLookupEnd());
        }
        return end;
    }

    /** Finds out within {@link #dialAllowance} whether the cluster is back. */
    void dialAfresh() {
        discovery.hurry();
        endpoints.forEach(Endpoint::dialSoon);
        onePerAddress().forEach(endpoint -> endpoint.overlapOlderThan(dialAllowance()));
    }

    private List<Endpoint> onePerAddress() {
        return endpoints.subList(0, core.config.addresses().size());
    }

    /** Whether the connection's node has recently responded that it is unavailable. */
    boolean isUnavailable(Connection connection) {
        return connection.welcome.node().equals(unavailableNode) && loop.running() < unavailableUntil;
    }

    /** Returns a connection to the active node, round-robin, except that concurrent requests share a write. */
    @Nullable Connection pick() {
        if (!clusterCheck.hasStarted()) {
            return null;
        }
        for (int i = 0; i <= route.size() && !route.isEmpty(); i++) {
            Connection connection = route.get(Math.floorMod(turn, route.size()));
            if ((i > 0 || connection.isUnflushed()) && !connection.isCongested()) {
                return connection;
            }
            turn++;
        }
        return null;
    }

    /** Returns false if the call is already parked. */
    boolean park(Call<?> call) {
        return parked.putIfAbsent(call, loop.running()) == null;
    }

    void unpark(Call<?> call) {
        parked.remove(call);
    }

    Connection add(Address address, Expectation expectation) {
        Connection connection = new Connection(core, address, expectation);
        connections.add(connection);
        return connection;
    }

    /**
     * Dials once, beyond the configured connections. Returns null instead if that would repeat a recent dial or an open connection
     * to {@code ip}, if there is no room, or if the address leads to a second cluster.
     */
    @Nullable Connection dialExtra(Address address, @Nullable InetAddress ip, Expectation expectation) {
        List<Connection> extras = new ArrayList<>();
        for (Connection c : connections) {
            boolean duplicate = c.isOpen() ? ip != null && !c.isSilent() : loop.running() - c.dialled < REDIAL;
            if (duplicate && c.address.equals(address) && (ip == null || ip.equals(c.ip))) {
                return null;
            }
            if (endpointOf(c) == null) {
                extras.add(c);
            }
        }
        if (closed || clusterCheck.hasRefused(address) || (extras.size() >= MAX_EXTRAS && !evict(extras))) {
            return null;
        }
        Connection extra = add(address, expectation);
        if (ip == null) {
            dialer.dial(extra, 0);
        } else {
            dialer.dial(extra, ip);
        }
        return extra;
    }

    /** Spares the oldest dial of each target, because a slow link needs all of its time. */
    private boolean evict(List<Connection> extras) {
        Set<Target> dialled = new HashSet<>();
        for (Connection oldest : extras) {
            boolean needed = oldest.isOpen() ? serving.contains(oldest) || oldest.isInUse() : dialled.add(new Target(oldest.address, oldest.ip));
            if (!needed) {
                oldest.close(null);
                return true;
            }
        }
        return false;
    }

    void onOpen(Connection connection, Request hello) {
        slowLinks.remove(connection.address);
        dialer.lastAnswers.onConnected(connection.address.host(), connection.welcome);
        recordConnectTime(loop.running() - connection.dialled);
        Endpoint endpoint = endpointOf(connection);
        boolean active = connection.welcome.active();
        if (!active && route.isEmpty()) {
            failover.onNamed(connection.welcome.activeNode());
        }
        if (endpoint != null) {
            endpoint.onOpen(connection);
        } else if (isRedundant(connection, active)) {
            connection.close(null);
            return;
        }
        core.events.observe(Event.Kind.CONNECTED, connection.address, 0, connection.welcome.node());
        if (active) {
            onActive(hello);
        } else if (needsDiscovery()) {
            discovery.probe(connection);
        }
        if (!clusterCheck.hasStarted() || clusterCheck.isRefused()) {
            reroute();
        }
    }

    private void recordConnectTime(long time) {
        if (connectTime < 0) {
            failover.restart(); // one may be in progress
            clusterCheck.onFirstOpen(time, this::reroute);
        }
        connectTime = time;
    }

    /** The push can account for a listed address, and can change its connection's cluster ID. */
    void onMembers(Connection from, Reply push) {
        String conflict = clusterCheck.findConflict(from);
        if (conflict != null) {
            from.close(new IOException(conflict)); // its next welcome decides
            return;
        }
        discovery.onMembers(push);
        reroute();
    }

    private boolean isRedundant(Connection extra, boolean active) {
        for (Connection other : connections) {
            if (other != extra && other.isOpen() && !other.isSilent() && other.welcome.node().equals(extra.welcome.node())
                    && (!active || serving.contains(other))) {
                return true;
            }
        }
        return false;
    }

    /** The reply to {@code request} has shown that its node is active. */
    void onActive(Request request) {
        serving.add(request.connection());
        discovery.onActive();
        failover.onConfirmed();
        probeOthersTo(request.connection().welcome);
        if (proof == null || loop.running() - proofAt >= WAKE_UP) {
            closeReplaced();
            proof = request;
            proofAt = loop.running();
        }
        reroute();
    }

    /**
     * A node that becomes active does not tell its open connections, and the search ends once a relay serves. The instance must
     * match, or the redirect of a standby with the same name would restart the search without a pause.
     */
    private void probeOthersTo(Welcome active) {
        for (Connection c : connections) {
            boolean sameNode = c.welcome.node().equals(active.node()) && c.welcome.instance().equals(active.instance());
            if (sameNode && c.isOpen() && !c.isSilent() && !serving.contains(c)) {
                discovery.probe(c);
            }
        }
    }

    void onUnavailable(Connection connection) {
        unavailableNode = connection.welcome.node();
        unavailableUntil = loop.running() + SECOND;
        reroute();
    }

    void onMoved(Connection from, Reply redirect) {
        if (redirect.status == Reply.PUSH) {
            failover.restart();
            failover.onNamed(redirect.node);
        } else {
            failover.onRedirect(redirect.node);
        }
        if (serving.removeIf(c -> c.welcome.node().equals(from.welcome.node()))) {
            reroute();
        }
        discovery.onRedirect(from, redirect);
    }

    void onClose(Connection connection, boolean wasOpen, @Nullable Exception cause) {
        connections.remove(connection);
        serving.remove(connection);
        Endpoint endpoint = endpointOf(connection);
        if (cause != null && wasOpen) {
            failover.onDisconnected(connection.welcome.node());
            core.events.warn("lost the connection to " + connection.address + ": " + describe(cause));
            core.events.observe(Event.Kind.DISCONNECTED, connection.address, loop.now() - connection.opened, describe(cause));
        }
        if (cause != null && endpoint != null) {
            endpoint.onClose(connection, wasOpen, cause);
        } else if (cause != null) {
            extraFailure = connection.address + ": " + describe(cause);
        }
        reroute();
    }

    private @Nullable Endpoint endpointOf(Connection connection) {
        for (Endpoint endpoint : endpoints) {
            if (endpoint.owns(connection)) {
                return endpoint;
            }
        }
        return null;
    }

    /** Chooses the connections for new requests, and resumes parked calls. In a split brain it stays with one node. */
    private void reroute() {
        doubtful = false;
        for (Connection c : connections) {
            doubtful |= serving.contains(c) ? c.isSilent() || isUnavailable(c) : c.isSilent() && c.isInUse();
        }
        List<Connection> best = new ArrayList<>();
        int bestRank = -1;
        for (Connection c : serving) {
            int rank = (c.isSilent() ? 0 : 8) + (isUnavailable(c) ? 0 : 4) + (c.welcome.node().equals(activeNode) ? 2 : 0)
                    + (discovery.isDirect(c) ? 1 : 0);
            if (rank > bestRank) {
                best.clear();
                bestRank = rank;
            }
            if (rank == bestRank && (best.isEmpty() || best.getFirst().welcome.node().equals(c.welcome.node()))) {
                best.add(c);
            }
        }
        if (!best.isEmpty()) {
            activeNode = best.getFirst().welcome.node();
            extraFailure = "";
        } else if (!route.isEmpty()) {
            failover.restart();
        }
        route = best;
        boolean wasRefused = clusterCheck.isRefused();
        clusterCheck.update();
        status.update(this, isUsable() ? activeNode : "");
        if ((!route.isEmpty() || clusterCheck.isRefused() != wasRefused) && !parked.isEmpty()) {
            List.copyOf(parked.keySet()).forEach(Call::dispatch);
        }
    }

    private boolean isUsable() {
        return !route.isEmpty() && !isUnavailable(route.getFirst()) && clusterCheck.hasStarted() && !clusterCheck.isRefused();
    }

    private boolean needsDiscovery() {
        return doubtful || (route.isEmpty() && (!parked.isEmpty() || status.isWatched()));
    }

    /** Does the periodic work that is due, and writes. Returns how long the loop may sleep. */
    long poll() {
        long now = loop.running();
        if (now - lastTick >= tickInterval()) {
            lastTick = now;
            tick();
        }
        long sleep = discovery.poll(needsDiscovery());
        for (Connection connection : connections) {
            connection.flush();
        }
        for (Connection connection : connections) {
            if (connection.isUnflushed()) { // a write has failed, and its requests have moved here
                return 0;
            }
        }
        return Math.max(0, Math.min(sleep, lastTick + tickInterval() - now));
    }

    private long tickInterval() {
        long interval = isHealthy() || !needsDiscovery() ? MAX_TICK : WAKE_UP / 2;
        for (Connection connection : connections) {
            interval = Math.min(interval, connection.pingInterval() / 4);
        }
        return Math.max(interval, MIN_TICK);
    }

    private void tick() {
        for (Connection c : connections) {
            c.tick();
            boolean needed = serving.contains(c) || c.isInUse();
            if (isHealthy() && !needed && loop.running() - c.dialled >= IDLE_EXTRA && endpointOf(c) == null) {
                c.close(null);
            }
        }
        closeReplaced();
        reroute();
        outageLog.tick(isHealthy() && !clusterCheck.isRefused());
        failUnreachable();
        overlapHangingDials();
    }

    /**
     * A dial may hang for as long as a release is retried, although a new one would succeed. Calls that only wait add no dials,
     * because the node may be overloaded. Nor does the second connection to a single address.
     */
    private void overlapHangingDials() {
        if (hasRoute() || parked.isEmpty()) {
            return;
        }
        for (Endpoint endpoint : onePerAddress()) {
            if (endpoint.isHanging() && parked.keySet().stream().anyMatch(Call::isUrgent)) {
                endpoint.overlap();
            }
        }
    }

    /** Closes silent connections once another has shown that the cluster serves, which is sooner than the ping timeout. */
    private void closeReplaced() {
        Request request = proof;
        if (request == null || loop.running() - proofAt < WAKE_UP) {
            return;
        }
        proof = null;
        for (Connection c : connections) {
            if (c != request.connection() && c.isSilent() && c.wasPingedBefore(request) && (serving.contains(c) || c.isInUse())) {
                c.close(new IOException("it is silent, and another connection leads to an active node"));
            }
        }
    }

    /** Tells each parked call if every address has failed since it was parked. */
    private void failUnreachable() {
        if (parked.isEmpty()) {
            return;
        }
        long failedAt = FOREVER;
        for (Endpoint endpoint : endpoints) {
            failedAt = Math.min(failedAt, endpoint.failedAt);
        }
        for (Connection connection : connections) {
            if (connection.isOpen() || endpointOf(connection) == null) {
                return;
            }
        }
        boolean refused = refusal() != null;
        if (refused || loop.running() >= failover.end()) {
            for (Map.Entry<Call<?>, Long> entry : new LinkedHashMap<>(parked).entrySet()) {
                if (entry.getValue() <= failedAt) {
                    entry.getKey().onUnreachable(refused);
                }
            }
        }
    }

    /** Returns why retrying cannot help: a node refuses the auth token, or all nodes are too old. */
    private @Nullable ServerException refusal() {
        for (Endpoint endpoint : endpoints) {
            if (endpoint.failure instanceof UnauthorizedException refusal) {
                return refusal;
            }
        }
        boolean allTooOld = endpoints.stream().allMatch(endpoint -> endpoint.failure instanceof UpgradeNeededException);
        return allTooOld ? (ServerException) endpoints.getFirst().failure : null;
    }

    /** Returns the error of a call that has found no active node. {@code lastError} is what a node last responded, or empty. */
    HoldfastException noActive(String call, String lastError) {
        ServerException refusal = refusal();
        if (refusal != null && route.isEmpty()) {
            return HoldfastException.ofCode(call + ": " + refusal.getMessage(), refusal.code());
        }
        return new NoActiveException(call + ": " + describeOutage(lastError));
    }

    /** Says why no call is served. {@code lastError} is as for {@link #noActive}. */
    String describeOutage(String lastError) {
        return "no active node (" + (clusterCheck.isRefused() ? clusterCheck.conflict() : describeAddresses(lastError)) + ")";
    }

    private String describeAddresses(String lastError) {
        Set<String> details = new LinkedHashSet<>(List.of(lastError));
        Set<Address> explained = new LinkedHashSet<>();
        for (Connection c : connections) {
            if (c.isOpen() && !serving.contains(c) && !c.outageReason.isEmpty()) {
                explained.add(c.address);
                details.add(c.address + ": " + c.outageReason);
            }
        }
        for (Endpoint e : endpoints) {
            if (explained.contains(e.address)) {
                continue;
            }
            Connection c = e.connection;
            boolean standby = c != null && c.isOpen() && !c.isSilent() && !serving.contains(c);
            details.add(e.address + ": " + (e.failure != null ? describe(e.failure) : standby ? "not active" : "does not serve"));
        }
        details.add(extraFailure);
        details.remove("");
        return String.join("; ", details);
    }

    static String describe(Exception cause) {
        if (cause instanceof UnknownHostException) {
            return "unknown host";
        }
        String text = Objects.requireNonNullElse(cause.getMessage(), cause.toString());
        Throwable inner = cause.getCause(); // TLS may give the reason only there
        String reason = inner == null ? null : inner.getMessage();
        return reason == null || text.contains(reason) ? text : text + ": " + reason;
    }

    /** Replaces all connections, in whatever state a shortage has left them. */
    void reset(Exception cause) {
        serving.clear();
        proof = null;
        reroute();
        for (Connection connection : connections) {
            connection.close(null);
        }
        connections.clear();
        failover.restart();
        for (Endpoint endpoint : endpoints) {
            endpoint.reset(cause);
        }
    }

    void close() {
        closed = true;
        for (Connection connection : connections) {
            connection.close(null);
        }
    }
}
