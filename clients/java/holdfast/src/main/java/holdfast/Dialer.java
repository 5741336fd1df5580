package holdfast;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** Looks up a connection's address and credentials on worker threads, and then connects it. */
final class Dialer {
    /** Looks up a name, and may block. */
    interface Resolver {
        InetAddress[] resolve(String host) throws IOException, InterruptedException;
    }

    /** Tests replace it to simulate DNS for one client. */
    volatile Resolver resolver = InetAddress::getAllByName;

    final LastAnswers lastAnswers = new LastAnswers();

    private final Core core;
    private final Map<String, CompletableFuture<InetAddress[]>> lookups = new HashMap<>();
    private @Nullable CompletableFuture<Credentials> lastRead;
    private @Nullable CompletableFuture<SSLContext> systemTls;

    Dialer(Core core) {
        this.core = core;
    }

    /** Dials the connection's name. {@code turn} selects among several IP addresses. */
    void dial(Connection connection, int turn) {
        CompletableFuture<Credentials> read = readCredentials();
        String host = connection.address.host();
        then(lookUp(host), connection, ips -> {
            lastAnswers.onResolved(host, ips);
            dialAnswer(connection, ips, turn, read);
        }, error -> {
            InetAddress[] last = error instanceof UnknownHostException ? lastAnswers.onUnknown(connection, core.loop.running()) : null;
            if (last == null) {
                connection.close(error);
            } else {
                dialAnswer(connection, last, turn, read);
            }
        });
    }

    private void dialAnswer(Connection connection, InetAddress[] ips, int turn, CompletableFuture<Credentials> read) {
        InetAddress chosen = ips[Math.floorMod(turn, ips.length)];
        connection.onResolved(chosen);
        then(read, connection, credentials -> connect(connection, chosen, credentials));
        for (InetAddress other : ips) { // a name may have an address for each node
            if (!other.equals(chosen) && !core.pool.isHealthy()) {
                core.pool.dialExtra(connection.address, other, connection.expectation);
            }
        }
    }

    void dial(Connection connection, InetAddress ip) {
        connection.onResolved(ip);
        then(readCredentials(), connection, credentials -> connect(connection, ip, credentials));
    }

    private void connect(Connection connection, InetAddress ip, Credentials credentials) {
        if (core.config.needsTlsForToken(connection.address, credentials)) {
            then(loadSystemTls(), connection, context -> connection.connect(ip, credentials.hello(), context));
        } else {
            connection.connect(ip, credentials.hello(), credentials.tls());
        }
    }

    /** Dials share a lookup that is in progress, so that one that hangs takes a single thread. */
    private CompletableFuture<InetAddress[]> lookUp(String host) {
        lookups.values().removeIf(CompletableFuture::isDone);
        return lookups.computeIfAbsent(host, name -> inWorker(() -> resolver.resolve(name)));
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
        then(step, connection, next, connection::close);
    }

    private <T> void then(CompletableFuture<T> step, Connection connection, Consumer<T> next, Consumer<Exception> onError) {
        Futures.whenDone(step, (value, error) -> core.loop.execute(() -> {
            if (connection.isClosed()) {
                return;
            }
            if (error == null) {
                next.accept(value);
            } else {
                onError.accept(error instanceof Exception e ? e : new IOException(error));
            }
        }));
    }
}
