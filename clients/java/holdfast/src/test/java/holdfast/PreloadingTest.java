package holdfast;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

/** The classes that a client initializes before a shortage. An exception there would close the client. */
class PreloadingTest {
    private static boolean initialized;

    static final class Late {
        static {
            initialized = true;
        }
    }

    @Test
    void runsTheInitializer() {
        Shortage.initialize(Late.class.getName());
        assertTrue(initialized);
    }

    @Test
    void skipsAClassThatIsNotFoundByName() {
        assertDoesNotThrow(() -> Shortage.initialize("holdfast.Missing"));
    }
}
