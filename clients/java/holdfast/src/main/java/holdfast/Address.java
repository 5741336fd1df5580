package holdfast;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.LinkedHashSet;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** A node's host and native port. */
record Address(String host, int port) {
    static final Address DEFAULT = new Address("127.0.0.1", 7620);

    private static final int MAX_HOST = 253;
    private static final int MAX_CONFIGURED = 64;
    private static final String IPV6 = "(?=.*::|([^:]*:){6})[\\p{XDigit}:.]+(%[\\w.-]+)?";
    private static final String IPV4_LOOPBACK = "127(\\.(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)){3}";

    /** Parses HOST:PORT, HOST, [IPv6]:PORT or [IPv6]. Returns null for anything else. */
    static @Nullable Address parse(String text) {
        int colon = text.lastIndexOf(':');
        boolean hasPort = colon > text.lastIndexOf(']');
        String host = hasPort ? text.substring(0, colon) : text;
        String digits = hasPort ? text.substring(colon + 1) : String.valueOf(DEFAULT.port);
        boolean bracketed = host.startsWith("[") && host.endsWith("]");
        if (bracketed) {
            host = host.substring(1, host.length() - 1);
        }
        if (host.length() > MAX_HOST || !(bracketed ? host.matches(IPV6) : isHostName(host)) || !isPort(digits)) {
            return null;
        }
        return new Address(host, Integer.parseInt(digits));
    }

    /** Parses an address that the user gave in the setting {@code name}. */
    static Address of(String name, String text) {
        if (Checks.notNull(name, text).contains("@")) {
            throw Checks.invalid(name, "an address must not contain a login; use an auth token");
        }
        if (text.contains("/")) { // not quoted, because a URL can contain a secret
            throw Checks.invalid(name, "this client takes native addresses such as 10.0.0.1:7620, not URLs");
        }
        Address address = parse(text.strip());
        if (address == null) {
            throw Checks.invalid(name, "\"" + text + "\" is not HOST:PORT or HOST; an IPv6 address needs brackets");
        }
        return address;
    }

    /** Returns the addresses that the user gave in the setting {@code name}, without duplicates. */
    static List<Address> distinct(String name, List<Address> given) {
        List<Address> addresses = List.copyOf(new LinkedHashSet<>(given));
        if (addresses.isEmpty() || addresses.size() > MAX_CONFIGURED) {
            throw Checks.invalid(name, "has " + addresses.size() + " addresses; must have 1 to " + MAX_CONFIGURED);
        }
        return addresses;
    }

    /** Whether the host is a loopback literal or {@code localhost}. Another name is not, whatever it resolves to. */
    boolean isLoopback() {
        if (!host.contains(":")) {
            return host.equalsIgnoreCase("localhost") || host.matches(IPV4_LOOPBACK);
        }
        try {
            return InetAddress.getByName("[" + host + "]").isLoopbackAddress(); // with brackets it is never looked up
        } catch (UnknownHostException e) {
            return false;
        }
    }

    private static boolean isPort(String text) {
        for (int i = 0; i < text.length(); i++) {
            if (text.charAt(i) < '0' || text.charAt(i) > '9') {
                return false;
            }
        }
        return !text.isEmpty() && text.length() <= 5 && Integer.parseInt(text) >= 1 && Integer.parseInt(text) <= 0xFFFF;
    }

    private static boolean isHostName(String text) {
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            if (!(c < 0x80 && Character.isLetterOrDigit(c)) && "._-".indexOf(c) < 0) {
                return false;
            }
        }
        return !text.isEmpty();
    }

    // A record's own equals and hashCode are linked at run time, which would delay the first lock.

    @Override
    public boolean equals(@Nullable Object other) {
        return other instanceof Address address && host.equals(address.host) && port == address.port;
    }

    @Override
    public int hashCode() {
        return 31 * host.hashCode() + port;
    }

    @Override
    public String toString() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
