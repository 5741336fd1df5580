package holdfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * A client's settings. {@code authToken}, {@code owner} and {@code tls} may block. {@code tls} is null unless TLS is turned on.
 * {@code tlsOffSetting} is null if it is turned on or off, and otherwise says how the user can turn it off.
 */
record Config(List<Address> addresses, boolean configuredOnly, Supplier<String> owner, Supplier<String> authToken,
        @Nullable TlsSource tls, @Nullable String tlsOffSetting, @Nullable String tlsServerName, long reconnect, long releaseRetry,
        long pingInterval, long pingTimeout, boolean patient, @Nullable Consumer<Event> observer) {
    static final int MAX_OWNER = 255;
    static final int MAX_AUTH_TOKEN = 4096;

    Credentials credentials(Consumer<String> warn) {
        byte[] token = readToken();
        Frame hello = Frame.hello(token, owner.get().getBytes(UTF_8));
        return new Credentials(hello, token.length > 0, tls == null ? null : tls.context(warn));
    }

    /** Whether a connection uses TLS only because its auth token would otherwise cross the network in clear text. */
    boolean needsTlsForToken(Address address, Credentials credentials) {
        return tlsOffSetting != null && credentials.hasToken() && !address.isLoopback();
    }

    /** Explains the failure of a TLS connection whose peer has responded in plain text. */
    String describePlainPeer() {
        String problem = "the node does not use TLS";
        if (tlsOffSetting == null) {
            return problem;
        }
        return problem + ", which the client uses because it has an auth token; to send the token in clear text, set " + tlsOffSetting;
    }

    private byte[] readToken() {
        String token;
        try {
            token = authToken.get();
        } catch (RuntimeException e) { // its message may contain the token
            throw new IllegalStateException("the supplier of the auth token has thrown " + e.getClass().getName());
        }
        return Checks.utf8("authToken", token, 0, MAX_AUTH_TOKEN);
    }

    /** Returns host/program:pid. */
    static String defaultOwner() {
        String command = System.getProperty("sun.java.command", "java").split(" ", 2)[0];
        String name = hostName() + "/" + command.substring(Math.max(command.lastIndexOf('/'), command.lastIndexOf('\\')) + 1);
        String pid = ":" + ProcessHandle.current().pid();
        StringBuilder label = new StringBuilder();
        for (int i = 0; i < name.length() && label.length() < MAX_OWNER - pid.length(); i++) {
            label.append(name.charAt(i) >= ' ' && name.charAt(i) < 0x7F ? name.charAt(i) : '_');
        }
        return label + pid;
    }

    private static String hostName() {
        try {
            Path linux = Path.of("/proc/sys/kernel/hostname"); // unlike getLocalHost, it needs no DNS
            return Files.exists(linux) ? Files.readString(linux).strip() : InetAddress.getLocalHost().getHostName();
        } catch (IOException e) {
            return "unknown";
        }
    }
}
