package holdfast.testing;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * Real holdfastd processes on loopback. The binaries come from the directory in HOLDFAST_TEST_BIN, or else from bin/ of the
 * repository. Settings are given as {@code NAME=value}, and override the fixture's own. Nodes are numbered from 0.
 */
public final class Cluster implements AutoCloseable {
    /** The auth token of a cluster of three nodes. A single node has none unless it is given one. */
    public static final String TOKEN = "test-token-0123456789abcdef";

    /** The setting of a cluster in which a node falls silent. The others allow for a busy machine. */
    public static final String NOTICES_SILENCE = "HOLDFAST_SUSPICION=1s";

    private static final String LOOPBACK = "127.0.0.1";
    private static final long LIMIT = TimeUnit.SECONDS.toNanos(30);

    private final class Node {
        final int nativePort = reservePort();
        final int httpPort = reservePort();
        final Map<String, String> env = new HashMap<>();
        Process process;
        boolean frozen;

        boolean isRunning() {
            return process != null && process.isAlive() && !frozen;
        }
    }

    private final Path bin = findBinaries();
    private final Path directory = unchecked(() -> Files.createTempDirectory("holdfast-test"));
    private final List<Node> nodes = new ArrayList<>();
    private final List<Socket> reservations = new ArrayList<>();
    private final Thread cleanup = new Thread(this::killAll);

    private Cluster(int size, String mode, String... settings) {
        StringJoiner peers = new StringJoiner(",");
        for (int i = 0; i < size; i++) {
            nodes.add(new Node());
            peers.add("n" + i + "=" + LOOPBACK + ":" + nodes.get(i).httpPort);
        }
        for (int i = 0; i < size; i++) {
            Map<String, String> env = nodes.get(i).env;
            env.put("HOLDFAST_NODE", "n" + i);
            env.put("HOLDFAST_NATIVE_ADDR", address(i));
            env.put("HOLDFAST_HTTP_ADDR", LOOPBACK + ":" + nodes.get(i).httpPort);
            env.put("HOLDFAST_DATA_DIR", directory.resolve("n" + i).toString());
            if (size > 1) {
                env.putAll(Map.of("HOLDFAST_CLUSTER_MODE", mode, "HOLDFAST_PEERS", peers.toString(),
                        "HOLDFAST_CLUSTER_SECRET", "test-secret-0123456789abcdef", "HOLDFAST_AUTH_TOKEN", TOKEN,
                        "HOLDFAST_NATIVE_STANDBY", "forward", "HOLDFAST_HTTP_STANDBY", "forward", "HOLDFAST_SUSPICION", "5s",
                        "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS", "400", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS", "2000"));
            }
            for (String setting : settings) {
                String[] parts = setting.split("=", 2);
                env.put(parts[0], parts[1]);
            }
        }
        if (!System.getProperty("os.name").equals("Linux")) { // only there can a node listen beside a reservation
            reservations.forEach(Cluster::release);
        }
        Runtime.getRuntime().addShutdownHook(cleanup);
        try {
            restartAll();
        } catch (RuntimeException | AssertionError e) {
            close();
            throw e;
        }
    }

    /** Starts one node. It keeps its locks across a restart, unless it has {@code HOLDFAST_JOURNAL=off}. */
    public static Cluster single(String... env) {
        return new Cluster(1, "", env);
    }

    /** Starts three nodes in Raft mode, with forwarding, an auth token and limits per address. */
    public static Cluster raft(String... env) {
        return new Cluster(3, "raft", env);
    }

    /** Like {@link #raft}, in priority mode. */
    public static Cluster priority(String... env) {
        return new Cluster(3, "priority", env);
    }

    /** Returns a builder with the addresses of all nodes and the auth token. */
    public HoldfastBuilder builder() {
        return Holdfast.builder().addresses(addresses()).authToken(token());
    }

    /** Returns the native addresses of all nodes. */
    public List<String> addresses() {
        return IntStream.range(0, nodes.size()).mapToObj(this::address).toList();
    }

    /** Returns a node's native address. */
    public String address(int node) {
        return LOOPBACK + ":" + nodes.get(node).nativePort;
    }

    /** Waits until a running node is active, and returns it. */
    public int active() {
        int[] active = new int[1];
        await("an active node", () -> {
            active[0] = IntStream.range(0, nodes.size()).filter(i -> get(i, "/active") != null).findFirst().orElse(-1);
            return active[0] >= 0;
        });
        return active[0];
    }

    /** Kills the active node, and returns it. It does not wait for a successor. */
    public int killActive() {
        int node = active();
        kill(node);
        return node;
    }

    /** Kills a node with SIGKILL. */
    public void kill(int node) {
        Process process = nodes.get(node).process;
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
    }

    /** Kills all nodes. */
    public void killAll() {
        IntStream.range(0, nodes.size()).forEach(this::kill);
    }

    /** Stops a node with SIGSTOP, so that its connections stay open. */
    public void freeze(int node) {
        pause(nodes.get(node).process);
        nodes.get(node).frozen = true;
    }

    /** Resumes a frozen node. */
    public void thaw(int node) {
        signal(nodes.get(node).process, "CONT");
        nodes.get(node).frozen = false;
    }

    /** Has a node read its token files again. It does not wait for that. */
    public void reload(int node) {
        signal(nodes.get(node).process, "HUP");
    }

    /** Starts the nodes that have been killed, with their data and ports, and waits until all are ready. */
    public void restartAll() {
        for (int i = 0; i < nodes.size(); i++) {
            Node node = nodes.get(i);
            if (node.process == null || !node.process.isAlive()) {
                ProcessBuilder builder = command(node.env, bin.resolve("holdfastd").toString());
                node.process = unchecked(builder.redirectOutput(ProcessBuilder.Redirect.appendTo(logFile(i).toFile()))::start);
                node.frozen = false;
            }
        }
        for (int i = 0; i < nodes.size(); i++) {
            int node = i;
            await("node " + node + " to be ready", () -> isReady(node));
        }
    }

    /** Revokes the lock of the key's only holder, as an operator does. */
    public void forceRelease(String key) {
        run(command(Map.of("HOLDFAST_AUTH_TOKEN", token()), bin.resolve("holdfast").toString(), "force-release", "--reason", "test",
                "--yes", "--http", LOOPBACK + ":" + nodes.get(active()).httpPort, "--", key));
    }

    /** Adds a resource to a pool, as an operator does. */
    public void addResource(String key, String name) {
        if (request(active(), "/v1/pool/add", "{\"key\":\"%s\",\"resources\":[\"%s\"]}".formatted(key, name)) == null) {
            throw new IllegalStateException("the node has not added " + name);
        }
    }

    /** Returns the active node's response to an HTTP GET, or null unless its status is 200. It does not work with TLS. */
    public String get(String path) {
        return get(active(), path);
    }

    /** Returns what a node has logged. */
    public String log(int node) {
        return unchecked(() -> Files.readString(logFile(node)));
    }

    @Override
    public void close() {
        killAll();
        reservations.forEach(Cluster::release);
        Runtime.getRuntime().removeShutdownHook(cleanup);
        try (Stream<Path> files = unchecked(() -> Files.walk(directory))) {
            files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
        }
    }

    /** Polls a condition, and fails the test if it is still false after 30 s. */
    public static void await(String what, Callable<Boolean> condition) {
        long start = System.nanoTime();
        unchecked(() -> {
            while (!condition.call()) {
                if (System.nanoTime() - start > LIMIT) {
                    throw new AssertionError("timeout while waiting for " + what);
                }
                Thread.sleep(10);
            }
            return null;
        });
    }

    /** Sends SIGSTOP. On Linux it returns once the process has stopped: for a moment after the signal it may still serve. */
    public static void pause(Process process) {
        signal(process, "STOP");
        Path stat = Path.of("/proc/" + process.pid() + "/stat");
        if (Files.exists(stat)) {
            await("the process to stop", () -> Files.readString(stat).contains(") T "));
        }
    }

    /** Sends a signal, such as CONT, to a process. */
    public static void signal(Process process, String name) {
        run(new ProcessBuilder("sh", "-c", "kill -" + name + " " + process.pid()));
    }

    /** Runs a command, and fails the test unless it succeeds. */
    public static void run(ProcessBuilder command) {
        unchecked(() -> {
            Process process = command.redirectErrorStream(true).start();
            String output = new String(process.getInputStream().readAllBytes(), UTF_8);
            assertEquals(0, process.waitFor(), () -> command.command() + ": " + output);
            return null;
        });
    }

    /** Returns a file or directory of the repository, or null if no directory above the current one has it. */
    public static Path find(String relative) {
        for (Path parent = Path.of("").toAbsolutePath(); parent != null; parent = parent.getParent()) {
            if (Files.exists(parent.resolve("go.mod")) && Files.exists(parent.resolve(relative))) {
                return parent.resolve(relative);
            }
        }
        return null;
    }

    private boolean isReady(int index) {
        Node node = nodes.get(index);
        if (!node.process.isAlive()) {
            throw new AssertionError("node " + index + " has ended:\n" + log(index));
        }
        if (!node.env.containsKey("HOLDFAST_TLS_CERT")) {
            return get(index, "/readyz") != null;
        }
        try (Socket socket = new Socket(LOOPBACK, node.nativePort)) {
            return socket.isConnected();
        } catch (IOException e) {
            return false;
        }
    }

    private String get(int index, String path) {
        return request(index, path, "");
    }

    /** Sends a POST with that body, or a GET if it is empty. */
    private String request(int index, String path, String json) {
        Node node = nodes.get(index);
        if (!node.isRunning()) {
            return null;
        }
        try {
            URI uri = URI.create("http://" + LOOPBACK + ":" + node.httpPort + path);
            HttpURLConnection http = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
            http.setReadTimeout(10_000);
            http.setRequestProperty("Connection", "close");
            if (!token().isEmpty()) {
                http.setRequestProperty("Authorization", "Bearer " + token());
            }
            if (!json.isEmpty()) {
                http.setDoOutput(true);
                http.setRequestProperty("Content-Type", "application/json");
                http.getOutputStream().write(json.getBytes(UTF_8));
            }
            try (InputStream body = http.getInputStream()) {
                return http.getResponseCode() == HttpURLConnection.HTTP_OK ? new String(body.readAllBytes(), UTF_8) : null;
            } finally {
                http.disconnect();
            }
        } catch (IOException e) {
            return null;
        }
    }

    private String token() {
        return nodes.get(0).env.getOrDefault("HOLDFAST_AUTH_TOKEN", "");
    }

    private Path logFile(int node) {
        return directory.resolve("n" + node + ".log");
    }

    private static ProcessBuilder command(Map<String, String> env, String... arguments) {
        ProcessBuilder builder = new ProcessBuilder(arguments).redirectErrorStream(true);
        builder.environment().clear();
        builder.environment().putAll(env);
        return builder;
    }

    private static Path findBinaries() {
        String given = System.getenv().getOrDefault("HOLDFAST_TEST_BIN", "");
        if (!given.isEmpty()) {
            return Path.of(given).toAbsolutePath();
        }
        Path server = find("bin/holdfastd");
        assumeTrue(server != null, "bin/holdfastd is missing: run `make build`");
        return server.getParent();
    }

    /** Binds a socket that never listens, so that the kernel gives its port to nobody else, even while the node is down. */
    private int reservePort() {
        Socket socket = new Socket();
        reservations.add(socket);
        return unchecked(() -> {
            socket.setReuseAddress(true);
            socket.bind(new InetSocketAddress(LOOPBACK, 0));
            return socket.getLocalPort();
        });
    }

    private static void release(Socket reservation) {
        assertDoesNotThrow(reservation::close);
    }

    private static <T> T unchecked(Callable<T> action) {
        try {
            return action.call();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }
}
