package holdfast.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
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

    private static Process startRun(String variable, Path path) throws IOException {
        ProcessBuilder run = new ProcessBuilder(JAVA, "-XX:-UsePerfData", "-cp", System.getProperty("java.class.path"), ProcessTest.class.getName());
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
    void missingOrWrongProgram(@TempDir Path empty) throws Exception {
        for (String program : List.of("", JAVA)) {
            String output = new String(startRun(program, empty).getErrorStream().readAllBytes(), UTF_8);
            assertTrue(output.contains("make install") && output.contains("HOLDFASTD"), output);
        }
    }
}
