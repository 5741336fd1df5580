package holdfast.spring.boot;

import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The starter's properties. IDEs show these descriptions as plain text.
 *
 * @param addresses Nodes, each as host:port or as a host for port 7620. Defaults to HOLDFAST_ADDRS, or else 127.0.0.1:7620.
 * @param authToken Auth token. Defaults to HOLDFAST_AUTH_TOKEN.
 * @param authTokenFile File with the auth token, which is read for each connection. Defaults to HOLDFAST_AUTH_TOKEN_FILE.
 * @param owner Label that is shown with the client's locks. Defaults to host/program:pid.
 * @param keyPrefix Prefix for the keys of the ShedLock provider and the lock registry. It does not apply to calls of the client.
 * @param reconnect Time between attempts to connect to a node that no call needs.
 * @param releaseRetry How long a release is retried before its caller gets an exception.
 * @param pingInterval Interval of pings on an idle connection.
 * @param pingTimeout Time after which a connection with an unanswered ping is closed.
 * @param patient Whether an acquire without a maximum wait keeps waiting while there is no active node.
 * @param configuredAddressesOnly Whether to connect only to the configured addresses, and not to those that nodes name.
 * @param ssl TLS settings.
 */
@ConfigurationProperties(HoldfastProperties.PREFIX)
record HoldfastProperties(
        @Nullable List<String> addresses,
        @Nullable String authToken,
        @Nullable String authTokenFile,
        @Nullable String owner,
        @DefaultValue("") String keyPrefix,
        @DefaultValue("3s") Duration reconnect,
        @DefaultValue("5s") Duration releaseRetry,
        @DefaultValue("5s") Duration pingInterval,
        @DefaultValue("3s") Duration pingTimeout,
        boolean patient,
        boolean configuredAddressesOnly,
        @DefaultValue Ssl ssl) {
    static final String PREFIX = "holdfast";

    /**
     * TLS settings.
     *
     * @param enabled Whether to use TLS. By default another TLS property or a HOLDFAST_TLS variable decides. Without those,
     *     TLS is used to send an auth token to any address but loopback.
     * @param bundle Name of the SSL bundle with the CA and any client certificate.
     * @param serverName Name that the nodes' certificates must have. Defaults to HOLDFAST_TLS_SERVER_NAME, or else each address's host.
     */
    record Ssl(@Nullable Boolean enabled, @Nullable String bundle, @Nullable String serverName) {}

    /** Leaves out the values, because one is secret. */
    @Override
    public String toString() {
        return "HoldfastProperties";
    }
}
