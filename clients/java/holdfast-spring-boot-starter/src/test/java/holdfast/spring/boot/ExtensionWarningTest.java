package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.junit.HoldfastExtension;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.springframework.boot.test.context.SpringBootTest;

/** The warning that HoldfastExtension does not reach the application of a Spring Boot test. */
class ExtensionWarningTest {
    private static final Logger LOGGER = Logger.getLogger(HoldfastExtension.class.getName());
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();

    static class Application {}

    static class Capture implements BeforeAllCallback {
        @Override
        public void beforeAll(ExtensionContext context) {
            WARNINGS.clear();
            LOGGER.setLevel(Level.WARNING);
            LOGGER.setFilter(entry -> {
                WARNINGS.add(entry.getMessage());
                return false;
            });
        }
    }

    @Retention(RetentionPolicy.RUNTIME)
    @SpringBootTest(classes = Application.class, properties = {"logging.level.root=off", "spring.main.banner-mode=off"})
    @interface IntegrationTest {}

    @ExtendWith({Capture.class, HoldfastExtension.class})
    abstract static class Warned {
        @Test
        void namesTheImport() {
            assertEquals(1, WARNINGS.size());
            assertTrue(WARNINGS.get(0).contains("@Import(HoldfastTestConfiguration.class)"), WARNINGS.get(0));
        }
    }

    @IntegrationTest
    abstract static class Base extends Warned {}

    @Nested
    @SpringBootTest(classes = Application.class, properties = {"logging.level.root=off", "spring.main.banner-mode=off"})
    class Direct extends Warned {}

    @Nested
    class ComposedOnASuperclass extends Base {}

    @Nested
    @ExtendWith({Capture.class, HoldfastExtension.class})
    class WithoutSpring {
        @Test
        void isSilent() {
            assertEquals(List.of(), WARNINGS);
        }
    }
}
