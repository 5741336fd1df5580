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

/** A client's settings. {@code authToken}, {@code owner} and {@code tls} may block. */
record Config(List<Address> addresses, boolean configuredOnly, Supplier<String> owner, Supplier<String> authToken,
        @Nullable TlsSource tls, @Nullable String tlsServerName, long reconnect, long releaseRetry, long pingInterval,
        long pingTimeout, boolean patient, @Nullable Consumer<Event> observer) {
    static final int MAX_OWNER = 255;
    static final int MAX_AUTH_TOKEN = 4096;

    Credentials credentials(Consumer<String> warn) {
        return new Credentials(hello(), tls == null ? null : tls.context(warn));
    }

    private Frame hello() {
        String token;
        try {
            token = authToken.get();
        } catch (RuntimeException e) { // its message may contain the token
            throw new IllegalStateException("the supplier of the auth token has thrown " + e.getClass().getName());
        }
        return Frame.hello(Checks.utf8("authToken", token, 0, MAX_AUTH_TOKEN), owner.get().getBytes(UTF_8));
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
