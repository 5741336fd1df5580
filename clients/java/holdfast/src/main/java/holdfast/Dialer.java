package holdfast;

import static holdfast.Time.MILLI;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** Looks up a connection's address and credentials on worker threads, and then connects it. */
final class Dialer {
    private static final long SLOW_LOOKUP = 250 * MILLI;
    private static final int MAX_REMEMBERED = 256;

    private record LastSeen(InetAddress ip, Expectation expectation) {}

    /** Looks up a name, and may block. */
    interface Resolver {
        InetAddress[] resolve(String host) throws IOException, InterruptedException;
    }

    /** Tests replace it to simulate DNS for one client. */
    volatile Resolver resolver = InetAddress::getAllByName;

    private final Core core;
    private final Map<String, CompletableFuture<InetAddress[]>> lookups = new ConcurrentHashMap<>();
    private final Map<Address, LastSeen> remembered = new LinkedHashMap<>();
    private @Nullable CompletableFuture<Credentials> lastRead;
    private @Nullable CompletableFuture<SSLContext> systemTls;

    Dialer(Core core) {
        this.core = core;
    }

    /** Dials the connection's name. {@code turn} selects among several IP addresses. */
    void dial(Connection connection, int turn) {
        Loop.Timer slow = core.loop.after(SLOW_LOOKUP, () -> dialRemembered(connection));
        CompletableFuture<Credentials> read = readCredentials();
        then(lookUp(connection.address.host()), connection, ips -> {
            Loop.cancel(slow);
            InetAddress chosen = ips[Math.floorMod(turn, ips.length)];
            connection.ip = chosen;
            then(read, connection, credentials -> connect(connection, chosen, credentials));
            for (InetAddress other : ips) { // a name may have an address for each node
                if (!other.equals(chosen) && !core.pool.isHealthy()) {
                    core.pool.dialExtra(connection.address, other, connection.expectation);
                }
            }
        });
    }

    void dial(Connection connection, InetAddress ip) {
        connection.ip = ip;
        then(readCredentials(), connection, credentials -> connect(connection, ip, credentials));
    }

    private void connect(Connection connection, InetAddress ip, Credentials credentials) {
        if (core.config.needsTlsForToken(connection.address, credentials)) {
            then(loadSystemTls(), connection, context -> connection.connect(ip, credentials.hello(), context));
        } else {
            connection.connect(ip, credentials.hello(), credentials.tls());
        }
    }

    /** Notes where a name has worked, for use during a DNS outage. */
    void remember(Connection connection) {
        remembered.remove(connection.address);
        remembered.put(connection.address, new LastSeen(Objects.requireNonNull(connection.ip),
                Expectation.lastSeen(connection.cluster, connection.welcome.instance())));
        if (remembered.size() > MAX_REMEMBERED) {
            remembered.remove(remembered.keySet().iterator().next());
        }
    }

    private void dialRemembered(Connection byName) {
        LastSeen last = remembered.get(byName.address);
        Connection extra = last == null ? null : core.pool.dialExtra(byName.address, last.ip, last.expectation.and(byName.expectation));
        if (extra != null) {
            extra.fallback = new Fallback(core, extra, byName.expectation);
        }
    }

    /** Dials share a lookup that is in progress, so that one that hangs takes a single thread. */
    private CompletableFuture<InetAddress[]> lookUp(String host) {
        lookups.values().removeIf(CompletableFuture::isDone);
        return lookups.computeIfAbsent(host, name -> inWorker(() -> resolve(name)));
    }

    /** Runs on a worker thread. The fallbacks get the result even if the dial that asked for it has timed out. */
    private InetAddress[] resolve(String host) throws IOException, InterruptedException {
        InetAddress[] ips = resolver.resolve(host);
        if (ips.length == 0) {
            throw new UnknownHostException(host);
        }
        core.loop.execute(() -> {
            for (Connection c : core.pool.connections) {
                if (c.fallback != null && c.address.host().equals(host)) {
                    c.fallback.onResolved(List.of(ips));
                }
            }
        });
        return ips;
    }

    private CompletableFuture<Credentials> readCredentials() {
        if (lastRead == null || lastRead.isDone()) {
            lastRead = inWorker(() -> core.config.credentials(core.events::warn));
        }
        return lastRead;
    }

    /** Loading the JVM's trust store is slow, so only a client that needs it does so. */
    private CompletableFuture<SSLContext> loadSystemTls() {
        if (systemTls == null || systemTls.isCompletedExceptionally()) {
            systemTls = inWorker(() -> new PemFiles(null, null, null).context(core.events::warn));
        }
        return systemTls;
    }

    private <T> CompletableFuture<T> inWorker(Callable<T> task) {
        CompletableFuture<T> result = new CompletableFuture<>();
        core.workers.blocking.execute(() -> {
            try {
                result.complete(task.call());
            } catch (Exception | Error e) {
                result.completeExceptionally(e);
            }
        });
        return result;
    }

    /** Continues a dial on the I/O thread, or fails it. */
    private <T> void then(CompletableFuture<T> step, Connection connection, Consumer<T> next) {
        Futures.whenDone(step, (value, error) -> core.loop.execute(() -> {
            if (connection.isClosed()) {
                return;
            }
            if (error == null) {
                next.accept(value);
                return;
            }
            if (error instanceof UnknownHostException) {
                dialRemembered(connection);
            }
            connection.close(error instanceof Exception e ? e : new IOException(error));
        }));
    }
}
