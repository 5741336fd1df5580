package holdfast;

import java.util.Arrays;

/** What a node states about itself in response to a hello. A text that it does not know is empty. */
record Welcome(boolean active, String node, String activeNode, long defaultLease, String instance, int features, long grace, String cluster,
        String peers) {
    /** The features OPTIONS, HOLDERS, WEIGHTS, OWNERS and POOLS, which every node since 0.4.0 has. */
    static final int BASELINE = 1 | 4 | 8 | 16 | 32;
    static final int LOSSLESS = 2;

    /** Whether the node has no peers. The active node of a cluster always has a cluster ID. */
    boolean isStandalone() {
        return active && cluster.isEmpty();
    }

    /** Whether it names the other node as a peer: that very process, or by name alone if it was never linked to one. */
    boolean hasPeer(Welcome other) {
        return Arrays.stream(peers.split(" ")).anyMatch(peer -> peer.equals(other.node) || peer.equals(other.node + "#" + other.instance));
    }

    boolean has(int wanted) {
        return (features & wanted) == wanted;
    }
}
