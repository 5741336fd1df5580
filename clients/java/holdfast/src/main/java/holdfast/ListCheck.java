package holdfast;

import java.net.ProtocolException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** Refuses a node without peers unless every listed address leads to it, because separate nodes would each grant a key. */
final class ListCheck {
    /** Why a node is not used. */
    static final class Refusal extends ProtocolException {
        private static final long serialVersionUID = 1;

        /** Dials in flight may yet show that all addresses lead to the node, so it does not count as a failure. */
        final boolean provisional;

        Refusal(String node, Address other, boolean provisional) {
            super("node " + node + " has no peers, and the listed address " + other
                    + " is not known to lead to it: set HOLDFAST_PEERS on the nodes, or list only one address");
            this.provisional = provisional;
        }
    }

    private final List<Address> listed;
    private final List<Endpoint> endpoints;
    private final Map<Address, String> instances = new HashMap<>(); // of each listed address's latest welcome

    ListCheck(List<Address> listed, List<Endpoint> endpoints) {
        this.listed = listed;
        this.endpoints = endpoints;
    }

    /** Records the welcome, and returns null if its node may be used. */
    @Nullable Refusal onWelcome(Address address, Welcome welcome) {
        if (listed.size() < 2) {
            return null;
        }
        String instance = welcome.instance();
        boolean changed = listed.contains(address) && !instance.equals(instances.put(address, instance));
        if (!welcome.isStandalone()) {
            return null;
        }
        Address unproven = null;
        boolean provisional = changed;
        for (Endpoint other : endpoints) {
            if (other.address.equals(address)) {
                continue;
            }
            if (changed) {
                other.recheck();
            }
            if (instance.isEmpty() || !instance.equals(instances.get(other.address))) {
                unproven = unproven == null ? other.address : unproven;
                provisional |= other.isChecking();
            }
        }
        return unproven == null ? null : new Refusal(welcome.node(), unproven, provisional);
    }
}
