package holdfast.spring.boot;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.ByteArrayOutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Compiles the README's snippets. This module has all of their libraries, in each version. */
class ReadmeTest {
    private static final Pattern SNIPPET = Pattern.compile("```java\\R(.*?)```", Pattern.DOTALL);

    /** Surrounds a snippet without imports, and declares what it leaves to the reader's program. */
    private static final String PROGRAM = """
        import holdfast.*;
        import java.time.Duration;
        import java.util.Optional;

        abstract class Snippet%s {
            abstract void writeReport(long token);
            abstract void rebuild(long token);
            abstract void schedule(long token);

            void run(Holdfast holdfast) throws InterruptedException {
                %s
            }
        }
        """;

    @Test
    void snippetsCompile(@TempDir Path directory) throws Exception {
        List<String> arguments = new ArrayList<>(List.of("-proc:none", "-classpath", System.getProperty("java.class.path")));
        Matcher snippets = SNIPPET.matcher(Files.readString(Path.of("../README.md")));
        while (snippets.find()) {
            Path source = Files.createTempFile(directory, "Snippet", ".java");
            String snippet = snippets.group(1);
            Files.writeString(source, snippet.startsWith("import ") ? snippet : PROGRAM.formatted(snippets.start(), snippet));
            arguments.add(source.toString());
        }
        ByteArrayOutputStream errors = new ByteArrayOutputStream();
        int exitCode = ToolProvider.getSystemJavaCompiler().run(null, errors, errors, arguments.toArray(String[]::new));
        assertEquals(0, exitCode, errors.toString(UTF_8));
    }
}
