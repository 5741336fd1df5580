package holdfast;

import org.jspecify.annotations.Nullable;

/** Decides whether a connection leads to the right cluster. A lock from another one would exclude nobody. */
interface Expectation {
    /** For an address that the user configured. */
    Expectation ANY = welcome -> null;

    /** Returns why the node must not be used, or null. */
    @Nullable String check(Welcome welcome);

    /** Also requires the cluster of {@code earlier}, or its node if that has no cluster ID now. */
    default Expectation andRestartOf(Welcome earlier) {
        return welcome -> {
            boolean fits = welcome.cluster().isEmpty() ? welcome.node().equals(earlier.node()) : welcome.cluster().equals(earlier.cluster());
            return fits ? check(welcome) : "unknown host, and another node is at its last IP address";
        };
    }

    /** For the target of a redirect by a node with that cluster ID. */
    static Expectation redirectedFrom(String cluster) {
        return welcome -> {
            boolean fits = cluster.isEmpty() || cluster.equals(welcome.cluster()); // one without an ID is standalone or still starting
            return fits ? null : "a node of the cluster " + cluster + " redirects here, but this node's cluster ID is \""
                    + welcome.cluster() + "\": check HOLDFAST_ADVERTISE_NATIVE";
        };
    }

    /** For an address at which a node once was, and which another server may have taken since. */
    static Expectation lastSeen(String cluster, String instance) {
        return welcome -> {
            boolean fits = (!cluster.isEmpty() && cluster.equals(welcome.cluster()))
                    || (!instance.isEmpty() && instance.equals(welcome.instance()));
            return fits ? null : "the server at this address is not known to belong to the same cluster";
        };
    }
}
