package holdfast.junit;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.Holdfast;
import holdfast.testing.Cluster;
import java.io.File;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.platform.commons.support.ReflectionSupport;

/** Runs the README's samples, as read from the page. In each test they share one JVM and one node. */
@Execution(ExecutionMode.CONCURRENT)
class ReadmeTest {
    private static final Pattern SAMPLE = Pattern.compile("```java\\R(.*?)```", Pattern.DOTALL);
    private static final String CLASS_PATH = System.getProperty("java.class.path");

    /** The class of each sample, in the order of the page. */
    private static final List<String> CLASSES = List.of("Report", "Request", "Job", "Leader", "ReportTest", "View");

    /** The key of each sample, except for the one that is a test. */
    private static final Map<String, String> KEYS =
            Map.of("Report", "reports/daily", "Request", "customers/42", "Job", "jobs/sync", "Leader", "scheduler", "View", "reports/weekly");

    /** Surrounds a sample without imports. */
    private static final String PROGRAM = """
        import holdfast.*;
        import java.time.Duration;

        class %s extends holdfast.junit.ReadmeProgram {
            public static void main(String[] args) throws Exception {
                Holdfast holdfast = Holdfast.builder().build();
                %s
            }
        }
        """;

    @TempDir
    static Path classes;

    private final Cluster node = Cluster.single();
    private final Holdfast other = node.builder().build();
    private Process program;
    private Path output;

    @BeforeAll
    static void compile() throws IOException {
        List<String> samples = samples().toList();
        assertEquals(CLASSES.size(), samples.size(), "samples");
        List<String> arguments = new ArrayList<>(List.of("-proc:none", "-classpath", CLASS_PATH));
        for (int i = 0; i < samples.size(); i++) {
            String sample = samples.get(i);
            Path source = classes.resolve(CLASSES.get(i) + ".java");
            Files.writeString(source, sample.startsWith("import ") ? sample : PROGRAM.formatted(CLASSES.get(i), sample));
            arguments.add(source.toString());
        }
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, arguments.toArray(String[]::new)));
    }

    @AfterEach
    void stop() {
        if (program != null) {
            program.destroyForcibly().onExit().join();
        }
        other.close();
        node.close();
    }

    @Test
    void busyKey() throws Exception {
        var held = other.acquireAll(KEYS.values());
        start();
        endWork();
        expect("409 returned", "Request");
        expect("returned", "Job");
        expect("", "Report", "Leader", "View");
        held.close();
        expect("work returned", "Report", "View");
        expect("work IllegalStateException", "Leader");
    }

    @Test
    void frozenNode() throws Exception {
        node.freeze(0);
        start();
        expect("NoActiveException", "Report");
        expect("503 returned", "Request");
        expect("NoActiveException", "Job");
        node.thaw(0);
        expect("work", "Leader", "View");
    }

    @Test
    void nodeFreezesDuringTheWork() throws Exception {
        startWork();
        node.freeze(0);
        endWork();
        expect("work ReleaseFailedException", "Report", "View");
        expect("work 200 returned", "Request");
        expect("work returned", "Job");
    }

    @Test
    void workFailsOnAnInnerLock() throws Exception {
        start("-Dfail=true");
        for (String sample : KEYS.keySet()) {
            expect("work NotAcquiredException", sample);
            assertEquals(sample.equals("Job") ? 1 : 0, other.holders(KEYS.get(sample)).total(), sample);
        }
    }

    @Test
    void lostLock() throws Exception {
        startWork();
        KEYS.values().forEach(node::forceRelease);
        expect("work interrupted LockLostException", "Report");
        expect("work interrupted 500 returned", "Request");
        expect("work interrupted LockLostException", "Job");
        expect("work interrupted work", "Leader");
        endWork();
        expect("work LockLostException", "View");
    }

    @Test
    void sigterm() throws Exception {
        startWork();
        Cluster.signal(program, "TERM");
        await("the exit", () -> !program.isAlive());
        for (String sample : KEYS.keySet()) {
            expect("work", sample);
            long minutesLeft = other.holders(KEYS.get(sample)).list().get(0).remaining().toMinutes();
            assertEquals(sample.equals("Job") ? 3 : 0, minutesLeft, sample);
        }
    }

    @Test
    void sampleOfATestPasses() throws Exception {
        try (var loader = new URLClassLoader(new URL[] {classes.toUri().toURL()}); TestServer server = TestServer.start()) {
            Class<?> test = loader.loadClass("ReportTest");
            ReflectionSupport.invokeMethod(test.getDeclaredMethod("lostLock", TestServer.class), ReflectionSupport.newInstance(test), server);
        }
    }

    private static Stream<String> samples() throws IOException {
        return SAMPLE.matcher(Files.readString(Path.of("../README.md"))).results().map(match -> match.group(1));
    }

    private void start(String... options) throws IOException {
        List<String> command = new ArrayList<>();
        command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
        command.addAll(List.of("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes + File.pathSeparator + CLASS_PATH));
        command.addAll(List.of(options));
        command.add(ReadmeProgram.class.getName());
        command.addAll(KEYS.keySet());
        output = Files.createTempFile(classes, "output", ".txt");
        ProcessBuilder builder = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(output.toFile());
        builder.environment().keySet().removeIf(name -> name.startsWith("HOLDFAST_"));
        builder.environment().put("HOLDFAST_ADDRS", node.address(0));
        program = builder.start();
    }

    private void startWork() throws IOException {
        start();
        expect("work", KEYS.keySet().toArray(String[]::new));
    }

    private void endWork() throws IOException {
        program.getOutputStream().close();
    }

    /** Waits until each of the samples has printed exactly these events. */
    private void expect(String events, String... samples) throws IOException {
        for (String sample : samples) {
            await(sample + " to print " + events, () -> eventsOf(sample).length() >= events.length());
            assertEquals(events, eventsOf(sample), Files.readString(output));
        }
    }

    private String eventsOf(String sample) throws IOException {
        String prefix = sample + " ";
        Stream<String> lines = Files.readAllLines(output).stream().filter(line -> line.startsWith(prefix));
        return String.join(" ", lines.map(line -> line.substring(prefix.length())).toList());
    }
}
