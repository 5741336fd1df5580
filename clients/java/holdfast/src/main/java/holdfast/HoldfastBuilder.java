package holdfast;

import static holdfast.Time.MILLI;
import static holdfast.Time.SECOND;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** The settings of a {@link Holdfast} client. Without {@link #addresses}, it reads the environment as {@link #fromEnv} does. */
public final class HoldfastBuilder {
    private @Nullable Map<String, String> variables;
    private @Nullable List<Address> addresses;
    private @Nullable String owner;
    private @Nullable Supplier<String> authToken;
    private @Nullable Boolean tls;
    private @Nullable TlsSource tlsContext;
    private @Nullable TextFile tlsCa;
    private @Nullable TextFile tlsCertificate;
    private @Nullable TextFile tlsKey;
    private @Nullable String tlsServerName;
    private @Nullable Consumer<Event> observer;
    private String addressesSetting = Environment.ADDRS;
    private @Nullable String tlsSetting;
    private long reconnect = 3 * SECOND;
    private long releaseRetry = 5 * SECOND;
    private long pingInterval = 5 * SECOND;
    private long pingTimeout = 3 * SECOND;
    private boolean patient;
    private boolean configuredOnly;

    HoldfastBuilder() {}

    /**
     * Reads {@code HOLDFAST_ADDRS}, {@code HOLDFAST_AUTH_TOKEN}, {@code HOLDFAST_AUTH_TOKEN_FILE} and the {@code HOLDFAST_TLS}
     * variables as the CLI does, even if you give addresses. The other methods override them, in whichever order they are called.
     */
    public HoldfastBuilder fromEnv() {
        return fromEnv(System.getenv());
    }

    /** Like {@link #fromEnv()}, with these variables in place of the process's. */
    public HoldfastBuilder fromEnv(Map<String, String> environment) {
        variables = new HashMap<>(Checks.notNull("environment", environment));
        return this;
    }

    /**
     * Sets the nodes, each as {@code host:port} or as a host for port 7620. The client then ignores the environment, unless you call
     * {@link #fromEnv}. The default is {@code HOLDFAST_ADDRS}, or else {@code 127.0.0.1:7620}.
     *
     * <p>With several addresses, the client refuses a node that has no peers, unless all of them lead to that node.
     */
    public HoldfastBuilder addresses(String... nodes) {
        return addresses(Arrays.asList(Checks.notNull("addresses", nodes)));
    }

    /** Like {@link #addresses(String...)}. */
    public HoldfastBuilder addresses(Collection<String> nodes) {
        List<Address> parsed = new ArrayList<>();
        for (String node : Checks.notNull("addresses", nodes)) {
            parsed.add(Address.of("addresses", node));
        }
        addresses = Address.distinct("addresses", parsed);
        return this;
    }

    /** Sets the label that is shown with the client's locks. The default is {@code host/program:pid}. */
    public HoldfastBuilder owner(String label) {
        Checks.label("owner", label, 0, Config.MAX_OWNER);
        owner = label;
        return this;
    }

    /** Sets a fixed auth token. Prefer {@link #authTokenFile}, which survives a rotation. */
    public HoldfastBuilder authToken(String token) {
        Checks.utf8("authToken", token, 0, Config.MAX_AUTH_TOKEN);
        return authTokenSupplier(() -> token);
    }

    /** Reads the auth token from a file, now and for each connection. */
    public HoldfastBuilder authTokenFile(Path file) {
        return authTokenSupplier(new TokenFile(new TextFile("authTokenFile", file)));
    }

    /** Asks for the auth token before each connection, on a thread of the client. */
    public HoldfastBuilder authTokenSupplier(Supplier<String> supplier) {
        authToken = Checks.notNull("supplier", supplier);
        return this;
    }

    /**
     * Turns TLS on, by default with the JVM's trust store, or off whatever the environment says. Other TLS settings turn it on. If
     * nothing does either, a connection uses TLS if it sends an auth token, unless its address is loopback or {@code localhost}.
     */
    public HoldfastBuilder tls(boolean enabled) {
        tls = enabled;
        return this;
    }

    /** Uses your own TLS context in place of PEM files. The client has it verify the node's name. */
    public HoldfastBuilder tlsContext(SSLContext context) {
        Checks.notNull("context", context);
        return tlsContextSupplier(() -> context);
    }

    /** Like {@link #tlsContext}, for a context that is renewed. It is asked before each connection, on a thread of the client. */
    public HoldfastBuilder tlsContextSupplier(Supplier<SSLContext> supplier) {
        Checks.notNull("supplier", supplier);
        tlsContext = warn -> Checks.notNull("the supplied TLS context", supplier.get());
        return this;
    }

    /** Trusts only the CAs in this PEM file, which is read again for each connection. */
    public HoldfastBuilder tlsCa(Path file) {
        tlsCa = new TextFile("tlsCa", file);
        return this;
    }

    /** Sets the PEM files for mutual TLS, which are read again for each connection. The key is unencrypted PKCS#8, PKCS#1 or SEC1. */
    public HoldfastBuilder tlsClientCertificate(Path certificate, Path key) {
        tlsCertificate = new TextFile("certificate", certificate);
        tlsKey = new TextFile("key", key);
        return this;
    }

    /** Sets the name that the nodes' certificates must have. The default is the host in each address. */
    public HoldfastBuilder tlsServerName(String name) {
        Checks.label("tlsServerName", name, 1, Config.MAX_OWNER);
        tlsServerName = name;
        return this;
    }

    /** Sets the time between attempts to connect to a node that no call needs. The default is 3 s. */
    public HoldfastBuilder reconnect(Duration interval) {
        reconnect = Math.max(MILLI, Checks.positive("reconnect", interval));
        return this;
    }

    /** Sets how long a release is retried. The default is 5 s. */
    public HoldfastBuilder releaseRetry(Duration limit) {
        releaseRetry = Checks.positive("releaseRetry", limit);
        return this;
    }

    /** Sets the interval of pings on an idle connection, and their timeout. The defaults are 5 s and 3 s. */
    public HoldfastBuilder ping(Duration interval, Duration timeout) {
        pingInterval = Checks.positive("interval", interval);
        pingTimeout = Checks.positive("timeout", timeout);
        return this;
    }

    /** If true, an acquire without {@link LockOptions#maxWait} waits for an active node even if it has never reached one. */
    public HoldfastBuilder patient(boolean enabled) {
        patient = enabled;
        return this;
    }

    /** If true, the client dials only the configured addresses. By default it also sends its auth token to those that nodes name. */
    public HoldfastBuilder configuredAddressesOnly(boolean enabled) {
        configuredOnly = enabled;
        return this;
    }

    /** Sets a receiver of events, for metrics. It is called in order on one thread; events are dropped if it is 10,000 behind. */
    public HoldfastBuilder observer(Consumer<Event> receiver) {
        observer = Checks.notNull("observer", receiver);
        return this;
    }

    /** For adapters: sets the names that errors advise in place of {@code HOLDFAST_ADDRS} and {@code HOLDFAST_TLS}. */
    public HoldfastBuilder settingNames(String forAddresses, String forTls) {
        addressesSetting = Checks.notNull("forAddresses", forAddresses);
        tlsSetting = Checks.notNull("forTls", forTls);
        return this;
    }

    /**
     * Returns a client, which connects in the background.
     *
     * @throws IllegalArgumentException if a variable or a file is invalid, or if there are no addresses and the environment suggests
     *     another server than this machine's: {@code HOLDFAST_ADDRS} is empty, or a name such as {@code HOLDFAST_URL} is set
     */
    public Holdfast build() {
        Map<String, String> read = variables == null && addresses == null ? System.getenv() : variables;
        Environment env = new Environment(read == null ? Map.of() : read);
        List<Address> nodes = addresses != null ? addresses : env.addresses(addressesSetting);
        Supplier<String> token = authToken != null ? authToken : env.authToken();
        String serverName = tlsServerName != null ? tlsServerName : env.get("HOLDFAST_TLS_SERVER_NAME");
        TlsSource source = buildTls(env, serverName != null);
        boolean tlsUnset = source == null && tls == null && env.tls() == null;
        String label = owner;
        return new Holdfast(new Config(nodes, configuredOnly, () -> label != null ? label : Config.defaultOwner(), token, source,
                tlsUnset ? tlsOffSetting(read != null) : null, serverName, reconnect, releaseRetry, pingInterval, pingTimeout, patient, observer));
    }

    private String tlsOffSetting(boolean readsEnvironment) {
        if (tlsSetting != null) {
            return tlsSetting + "=false";
        }
        return readsEnvironment ? "HOLDFAST_TLS=false" : "tls(false) on the builder";
    }

    private @Nullable TlsSource buildTls(Environment env, boolean hasServerName) {
        boolean hasFiles = tlsCa != null || tlsCertificate != null;
        if (Boolean.FALSE.equals(tls)) {
            if (hasFiles || tlsContext != null || tlsServerName != null) {
                throw Checks.invalid("tls", "is false, but other TLS settings are given");
            }
            return null;
        }
        if (tlsContext != null) {
            if (hasFiles) {
                throw Checks.invalid("tlsContext", "cannot be combined with tlsCa or tlsClientCertificate");
            }
            return tlsContext;
        }
        TextFile ca = tlsCa != null ? tlsCa : env.file("HOLDFAST_TLS_CA");
        TextFile certificate = tlsCertificate != null ? tlsCertificate : env.file("HOLDFAST_TLS_CERT");
        TextFile key = tlsKey != null ? tlsKey : env.file("HOLDFAST_TLS_KEY");
        boolean enabled = tls != null || Boolean.TRUE.equals(env.tls()) || ca != null || certificate != null || key != null || hasServerName;
        return enabled ? new PemFiles(ca, certificate, key) : null;
    }
}
