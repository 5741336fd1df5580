package holdfast;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Reads the variables that the CLI and the other clients read. */
final class Environment {
    static final String ADDRS = "HOLDFAST_ADDRS";
    private static final List<String> CLI_ONLY = List.of("HOLDFAST_HTTP_ADDRS", "HOLDFAST_ADDR");

    /** Names that users may set to select a server, but that no client reads. */
    private static final String GUESSES =
            "ADDRESS ADDRESSES ENDPOINT ENDPOINTS HOST HOSTS NODES PORT SERVER SERVERS URI URL URLS NATIVE_ADDR NATIVE_ADDRS HTTP_ADDR";
    private static final String DEFAULT_LISTENER = "(|0\\.0\\.0\\.0|\\[::]|127\\.0\\.0\\.1|localhost):762[01]"; // as in the server's container

    private final Map<String, String> variables;

    Environment(Map<String, String> variables) {
        this(variables, System.getProperty("os.name", ""));
    }

    Environment(Map<String, String> variables, String system) {
        boolean ignoreCase = system.startsWith("Windows"); // as System.getenv(name) does, but not its map
        this.variables = ignoreCase ? new TreeMap<>(String.CASE_INSENSITIVE_ORDER) : new TreeMap<>();
        this.variables.putAll(variables);
    }

    /** Returns the trimmed value, or null if that is empty. */
    @Nullable String get(String name) {
        String value = TextFile.trim(variables.getOrDefault(name, ""));
        return value.isEmpty() ? null : value;
    }

    /** {@code setting} is where an error tells the user to list the nodes. */
    List<Address> addresses(String setting) {
        String list = get(ADDRS);
        if (list == null) {
            checkFallback(setting);
            return List.of(Address.DEFAULT);
        }
        if (list.contains("@")) { // before it is split, because a password can contain a separator
            throw Checks.invalid(ADDRS, "an address must not contain a login; use an auth token");
        }
        List<Address> addresses = new ArrayList<>();
        for (String entry : list.split("[,\\s\\p{Z}\\u0085\\u200b]+", -1)) {
            if (!entry.isEmpty()) {
                addresses.add(Address.of(ADDRS, normalize(entry.startsWith("tcp://") ? entry.substring("tcp://".length()) : entry)));
            }
        }
        return Address.distinct(ADDRS, addresses);
    }

    /** The variable also takes a port alone, and an IPv6 address without brackets unless it could end in a port. */
    private static String normalize(String entry) {
        String port = entry.startsWith(":") ? entry.substring(1) : entry;
        if (port.matches("\\d+")) {
            return Address.DEFAULT.host() + ":" + port;
        }
        boolean bareIpv6 = entry.indexOf(':') != entry.lastIndexOf(':') && !entry.startsWith("[");
        return bareIpv6 && !entry.matches(".*::(.*[^:])?:\\d+|([^:]+:){8}\\d+") ? "[" + entry + "]" : entry;
    }

    /** Refuses this machine's node if another server seems to be meant, because a lock there would exclude nobody. */
    private void checkFallback(String setting) {
        String advice = "; list the nodes in " + setting;
        for (String name : CLI_ONLY) {
            if (get(name) != null) {
                throw Checks.invalid(ADDRS, "is not set, and this client does not read " + name + advice);
            }
        }
        for (String name : List.of(ADDRS, CLI_ONLY.get(0), CLI_ONLY.get(1))) {
            if (variables.containsKey(name)) {
                throw Checks.invalid(name, "is set but empty" + advice);
            }
        }
        for (String guess : GUESSES.split(" ", -1)) {
            String value = get("HOLDFAST_" + guess);
            if (value != null && !value.matches(DEFAULT_LISTENER)) {
                throw Checks.invalid(ADDRS, "is not set, and this client does not read HOLDFAST_" + guess + advice);
            }
        }
    }

    Supplier<String> authToken() {
        String literal = get("HOLDFAST_AUTH_TOKEN");
        TextFile file = file("HOLDFAST_AUTH_TOKEN_FILE");
        if (literal != null && file != null) {
            throw Checks.invalid("HOLDFAST_AUTH_TOKEN and HOLDFAST_AUTH_TOKEN_FILE", "both are set; unset one");
        }
        if (file != null) {
            return new TokenFile(file);
        }
        String token = literal == null ? "" : literal;
        Checks.utf8("HOLDFAST_AUTH_TOKEN", token, 0, Config.MAX_AUTH_TOKEN);
        return () -> token;
    }

    /** Returns null if the variable is not set. */
    @Nullable Boolean tls() {
        String value = get("HOLDFAST_TLS");
        if (value == null) {
            return null;
        }
        return switch (value.toLowerCase(Locale.ROOT)) {
            case "true", "yes", "on", "1", "t", "y" -> true;
            case "false", "no", "off", "0", "f", "n" -> false;
            default -> throw Checks.invalid("HOLDFAST_TLS", "must be true or false");
        };
    }

    @Nullable TextFile file(String name) {
        String path = get(name);
        try {
            return path == null ? null : new TextFile(name, Path.of(path));
        } catch (InvalidPathException e) {
            throw Checks.invalid(name, "is not a valid path");
        }
    }
}
