import java.io.BufferedReader;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/**
 * Measures the Java client beside Redisson on Redis and Curator on ZooKeeper, and prints a Markdown table.
 * docs/internals/performance.md describes the method. Run it with make bench-java.
 */
public final class Compare {
    private static final List<String> FIGURES = List.of("First lock, ms after the JVM's start", "Locks/s, 1 thread",
            "Locks/s, 50 threads", "Locks/s, 50 threads on one key", "Handoffs/s among them");
    private static final String JAVA = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    private static final String CLASS_PATH = System.getProperty("java.class.path");

    private Compare() {}

    /** A column of the table. */
    private record Subject(String name, String library, String classPath) {}

    /**
     * Arguments: holdfastd, a directory on a real disk, the number of rounds, the seconds of one measurement, the client's jar, and
     * optionally that of an older client, which then takes the place of the other libraries.
     */
    public static void main(String[] args) throws Exception {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        Subject current = new Subject("Holdfast", "Holdfast", args[4] + ":" + CLASS_PATH);
        List<Subject> subjects = args.length > 5
                ? List.of(current, new Subject("Baseline", "Holdfast", args[5] + ":" + CLASS_PATH))
                : List.of(current, new Subject("Redisson", "Redisson", CLASS_PATH), new Subject("Curator", "Curator", CLASS_PATH));
        printHeader(subjects);
        for (boolean fsync : List.of(false, true)) {
            Map<Subject, List<double[]>> rounds = new LinkedHashMap<>();
            for (int round = 0; round < Integer.parseInt(args[2]); round++) {
                for (Subject subject : subjects) {
                    Path data = Files.createTempDirectory(Path.of(args[1]), "data-");
                    rounds.computeIfAbsent(subject, key -> new ArrayList<>()).add(measure(subject, fsync, args[0], data, args[3]));
                }
            }
            for (int figure = 0; figure < FIGURES.size(); figure++) {
                printRow(fsync, figure, rounds.values());
            }
        }
    }

    private static void printHeader(List<Subject> subjects) {
        List<String> cells = new ArrayList<>(List.of("Durability", "Figure"));
        subjects.forEach(subject -> cells.add(subject.name));
        subjects.stream().skip(1).forEach(subject -> cells.add("Holdfast / " + subject.name));
        System.out.printf("%d CPUs, Java %s%n%n", Runtime.getRuntime().availableProcessors(), Runtime.version());
        System.out.println("| " + String.join(" | ", cells) + " |");
        System.out.println("|---".repeat(cells.size()) + "|");
    }

    /** Prints each subject's median and range, and the ratios of the medians. */
    private static void printRow(boolean fsync, int figure, Collection<List<double[]>> roundsBySubject) {
        List<String> cells = new ArrayList<>(List.of(fsync ? "fsync" : "no fsync", FIGURES.get(figure)));
        List<Double> medians = new ArrayList<>();
        for (List<double[]> rounds : roundsBySubject) {
            double[] sorted = rounds.stream().mapToDouble(round -> round[figure]).sorted().toArray();
            double median = sorted[sorted.length / 2];
            medians.add(median);
            cells.add(String.format(Locale.ROOT, "%,.0f (%,.0f-%,.0f)", median, sorted[0], sorted[sorted.length - 1]));
        }
        medians.stream().skip(1).forEach(other -> cells.add(String.format(Locale.ROOT, "%.2f", medians.getFirst() / other)));
        System.out.println("| " + String.join(" | ", cells) + " |");
    }

    private static double[] measure(Subject subject, boolean fsync, String holdfastd, Path data, String seconds) throws Exception {
        Socket reservation = reservePort();
        int port = reservation.getLocalPort();
        Path log = data.resolve("log");
        Process server = server(subject.library, fsync, holdfastd, data, port).directory(data.toFile())
                .redirectErrorStream(true).redirectOutput(log.toFile()).start();
        try (reservation) {
            awaitPort(server, port, log);
            long began = System.nanoTime();
            Process load = new ProcessBuilder(JAVA, "-cp", subject.classPath, "Load", subject.library, String.valueOf(port), seconds)
                    .redirectError(ProcessBuilder.Redirect.INHERIT).start();
            double[] figures = new double[FIGURES.size()];
            try (BufferedReader lines = load.inputReader()) {
                for (int i = 0; i < figures.length; i++) {
                    String line = lines.readLine();
                    if (line == null) {
                        throw new IOException("the load on " + subject.name + " has failed");
                    }
                    figures[i] = i == 0 ? (System.nanoTime() - began) / 1e6 : Double.parseDouble(line);
                }
            }
            load.waitFor();
            return figures;
        } finally {
            server.destroyForcibly().waitFor();
        }
    }

    private static ProcessBuilder server(String library, boolean fsync, String holdfastd, Path data, int port) throws IOException {
        if (library.equals("Redisson")) {
            return new ProcessBuilder("redis-server", "--bind", "127.0.0.1", "--port", String.valueOf(port), "--save", "",
                    "--appendonly", fsync ? "yes" : "no", "--appendfsync", "always");
        }
        if (library.equals("Curator")) {
            Files.write(data.resolve("zoo.cfg"), List.of("dataDir=" + data, "clientPortAddress=127.0.0.1", "clientPort=" + port,
                    "admin.enableServer=false", "forceSync=" + (fsync ? "yes" : "no")));
            return new ProcessBuilder(JAVA, "-cp", CLASS_PATH, "org.apache.zookeeper.server.ZooKeeperServerMain", "./zoo.cfg");
        }
        ProcessBuilder node = new ProcessBuilder(holdfastd);
        node.environment().clear();
        node.environment().putAll(Map.of("HOLDFAST_NATIVE_ADDR", "127.0.0.1:" + port, "HOLDFAST_HTTP_ADDR", "127.0.0.1:0",
                "HOLDFAST_DATA_DIR", "data", "HOLDFAST_JOURNAL", fsync ? "always" : "off"));
        return node;
    }

    /** Binds a socket that never listens. Linux gives its port to nobody else, but lets the server listen beside it. */
    private static Socket reservePort() throws IOException {
        Socket socket = new Socket();
        socket.setReuseAddress(true);
        socket.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
        return socket;
    }

    private static void awaitPort(Process server, int port, Path log) throws IOException, InterruptedException {
        for (int tries = 0; tries < 300 && !server.waitFor(100, TimeUnit.MILLISECONDS); tries++) {
            try {
                new Socket(InetAddress.getLoopbackAddress(), port).close();
                TimeUnit.SECONDS.sleep(1); // ZooKeeper listens before it has finished starting
                return;
            } catch (IOException _) {
                // It does not listen yet.
            }
        }
        throw new IOException("a server did not start:\n" + Files.readString(log));
    }
}
