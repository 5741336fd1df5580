package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.aot.AbstractAotProcessor.Settings;
import org.springframework.context.aot.ContextAotProcessor;
import org.springframework.context.support.GenericApplicationContext;

/** What Spring's AOT step writes for a native image. */
class NativeHintsTest {
    @Test
    void hintsNameThePropertiesAndTheDestroyMethod(@TempDir Path output) throws Exception {
        Settings settings = Settings.builder().groupId("app").artifactId("app").sourceOutput(output.resolve("sources"))
                .resourceOutput(output.resolve("resources")).classOutput(output.resolve("classes")).build();
        new ContextAotProcessor(NativeHintsTest.class, settings) {
            @Override
            protected GenericApplicationContext prepareApplicationContext(Class<?> main) {
                var application = new AnnotationConfigApplicationContext();
                application.register(HoldfastAutoConfiguration.class);
                return application;
            }
        }.process();
        String hints = Files.readString(output.resolve("resources/META-INF/native-image/app/app/reachability-metadata.json"));
        for (Class<?> type : List.of(HoldfastProperties.class, HoldfastProperties.Ssl.class)) {
            assertTrue(hints.contains('"' + type.getName() + '"'), type.getName());
        }
        assertTrue(hints.contains("\"prepareClose\""));
    }
}
