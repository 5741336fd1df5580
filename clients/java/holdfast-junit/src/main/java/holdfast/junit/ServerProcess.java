package holdfast.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.Writer;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Pattern;

/** A running {@code holdfastd test-server}. internal/daemon/testserver describes the protocol. */
final class ServerProcess {
    private static final String STOPPED = "the test server has stopped";
    private static final Pattern TEXT_FILE_BUSY = Pattern.compile("error(=|: )26\\b");
    private static final int MAX_STARTS = 100;
    private static final long START_PAUSE_NANOS = 50_000_000;

    private final Process process;

    record Response(String line) {
        List<String> values(String name) {
            return Arrays.stream(line.split("&"))
                .filter(field -> field.startsWith(name + "="))
                .map(field -> URLDecoder.decode(field.substring(name.length() + 1), UTF_8))
                .toList();
        }

        String value(String name) {
            return values(name).stream().findFirst().orElseThrow(() -> new IllegalStateException("unexpected response: " + line));
        }
    }

    ServerProcess(String program) throws IOException {
        process = start(new ProcessBuilder(program, "test-server").redirectError(ProcessBuilder.Redirect.INHERIT));
    }

    /** A program that was just unpacked is "busy" while a process that another thread is starting still has its descriptor. */
    private static Process start(ProcessBuilder builder) throws IOException {
        for (int attempt = 1; ; attempt++) {
            try {
                return builder.start();
            } catch (IOException e) {
                if (attempt == MAX_STARTS || !TEXT_FILE_BUSY.matcher(e.toString()).find()) {
                    throw e;
                }
                LockSupport.parkNanos(START_PAUSE_NANOS);
            }
        }
    }

    Response request(String operation, String key) {
        return request(operation + "&key=" + URLEncoder.encode(key, UTF_8));
    }

    synchronized Response request(String operation) {
        String line;
        try {
            Writer requests = process.outputWriter(UTF_8);
            requests.write("op=" + operation + "\n");
            requests.flush();
            line = process.inputReader(UTF_8).readLine();
        } catch (IOException e) {
            throw new IllegalStateException(STOPPED, e);
        }
        if (line == null) {
            throw new IllegalStateException(STOPPED);
        }
        Response response = new Response(line);
        if (!response.values("error").isEmpty()) {
            throw new IllegalStateException(response.value("error"));
        }
        return response;
    }

    boolean isRunning() {
        return process.isAlive();
    }

    void stop() {
        process.destroyForcibly().onExit().join();
    }
}
