package holdfast.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(60)
class ProcessTest {
    private static final String JAVA = Path.of(System.getProperty("java.home"), "bin", "java").toString();

    /** A test run that starts a server and then waits. */
    public static void main(String[] args) throws IOException {
        try (TestServer server = TestServer.start()) {
            System.out.println("started with the holders " + server.holders("job"));
            System.in.read();
        }
    }

    /** The directory {@code path} is the PATH, and also on the class path. */
    private static Process startRun(String variable, Path path) throws IOException {
        String classPath = System.getProperty("java.class.path") + File.pathSeparator + path;
        ProcessBuilder run = new ProcessBuilder(JAVA, "-XX:-UsePerfData", "-cp", classPath, ProcessTest.class.getName());
        run.environment().putAll(Map.of("HOLDFASTD", variable, "PATH", path.toString()));
        return run.start();
    }

    @Test
    void serverFromPathEndsWhenTheRunIsKilled() throws Exception {
        Process run = startRun("", Path.of(System.getenv("HOLDFASTD")).getParent());
        assertEquals("started with the holders []", run.inputReader(UTF_8).readLine());
        ProcessHandle server = run.children().findFirst().orElseThrow();
        assertTrue(server.info().command().isPresent());
        run.destroyForcibly();
        while (server.info().command().isPresent()) { // isAlive is true for a zombie, which a container may never reap
            Thread.sleep(10);
        }
    }

    @Test
    void packageComesAfterTheVariableAndBeforePath(@TempDir Path dir) throws Exception {
        Path inPath = Files.copy(Path.of(System.getenv("HOLDFASTD")), dir.resolve("holdfastd"));
        Path packaged = dir.resolve(PackagedServer.resourceName(System.getProperty("os.name"), System.getProperty("os.arch")));
        Files.createDirectories(packaged.getParent());
        Files.copy(inPath, packaged);
        for (String variable : List.of("", inPath.toString())) {
            Process run = startRun(variable, dir);
            assertEquals("started with the holders []", run.inputReader(UTF_8).readLine());
            Path program = Path.of(run.children().findFirst().orElseThrow().info().command().orElseThrow());
            assertEquals(!variable.isEmpty(), Files.isSameFile(program, inPath));
            run.getOutputStream().close();
            run.waitFor();
            assertEquals(!variable.isEmpty(), Files.exists(program.getParent()));
        }
    }

    @Test
    void resourceNames() {
        assertEquals("META-INF/holdfast/linux-arm64/holdfastd", PackagedServer.resourceName("Linux", "aarch64"));
        assertEquals("META-INF/holdfast/darwin-amd64/holdfastd", PackagedServer.resourceName("Mac OS X", "x86_64"));
        assertEquals("META-INF/holdfast/windows-amd64/holdfastd.exe", PackagedServer.resourceName("Windows Server 2025", "amd64"));
    }

    @Test
    void busyProgramIsStartedAgain(@TempDir Path dir) throws Exception {
        Path program = Files.copy(Path.of(System.getenv("HOLDFASTD")), dir.resolve("holdfastd"));
        OutputStream writer = Files.newOutputStream(program, StandardOpenOption.APPEND);
        FutureTask<ServerProcess> start = new FutureTask<>(() -> new ServerProcess(program.toString()));
        Thread starter = new Thread(start);
        starter.start();
        while (!start.isDone() && starter.getState() != Thread.State.TIMED_WAITING) {
            Thread.sleep(1);
        }
        writer.close();
        assertTrue(start.get().request("address").value("address").startsWith("127.0.0.1:"));
        start.get().stop();
    }

    @Test
    void missingOrWrongProgram(@TempDir Path empty) throws Exception {
        for (String program : List.of("", JAVA)) {
            String output = new String(startRun(program, empty).getErrorStream().readAllBytes(), UTF_8);
            assertTrue(output.contains("make install") && output.contains("HOLDFASTD") && output.contains("holdfast-maven_"), output);
        }
    }
}
