package holdfast.spring.boot;

import static holdfast.spring.boot.IgnoredPropertiesTest.logOf;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import holdfast.testing.Cluster;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.util.ClassUtils;

/** The application in resources/shop, with JPA, Spring MVC and the test slices. Only the Maven execution for this tag has those libraries. */
@Tag("web")
class WebLibrariesTest extends ApplicationTestBase {
    private static URLClassLoader shop;

    @BeforeAll
    static void compile(@TempDir Path directory) throws IOException {
        List<String> arguments = new ArrayList<>(
                List.of("-parameters", "-proc:none", "-cp", System.getProperty("java.class.path"), "-d", directory.toString()));
        for (String name : List.of("Shop.java", "OrderService.java", "OrderServiceTest.java")) {
            arguments.add("src/test/resources/shop/" + name);
        }
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, arguments.toArray(String[]::new)));
        shop = new URLClassLoader(new URL[] {directory.toUri().toURL()}, WebLibrariesTest.class.getClassLoader());
    }

    @AfterAll
    static void closeLoader() throws IOException {
        shop.close();
    }

    @ParameterizedTest
    @CsvSource({
        "true, OrderService, spring.main.lazy-initialization=false",
        "true, OrderService, spring.main.lazy-initialization=true",
        "false, OrderService, spring.jpa.open-in-view=false",
        "false, OrderService, spring.jpa.openInView=true",
        "false, OrderService OwnFilter, spring.main.lazy-initialization=false",
        "false, OrderService, spring.main.web-application-type=none",
        "false, Shop, spring.main.lazy-initialization=false"})
    void lockedMethodDoesNotStartWithOpenInViewByDefault(boolean refused, String sources, String property) {
        Thread.currentThread().setContextClassLoader(shop); // each test has a thread of its own
        Map<String, Object> variables = Map.of("HOLDFAST_ADDRS", server.address(0), "HOLDFAST_AUTH_TOKEN", Cluster.TOKEN);
        var application = builder(load("Shop"), variables, property, "server.address=127.0.0.1", "server.port=0", "logging.level.holdfast=warn");
        List.of(sources.split(" ")).forEach(name -> application.sources(load(name)));
        if (refused) {
            String message = NestedExceptionUtils.getMostSpecificCause(assertThrows(RuntimeException.class, application::run)).getMessage();
            assertTrue(message.contains("set spring.jpa.open-in-view=false"), message);
        } else {
            assertEquals("", logOf(() -> application.run().close()));
        }
    }

    @Test
    void sliceThatImportsTheTestConfigurationIsLocked() {
        Thread.currentThread().setContextClassLoader(shop);
        var results = new SummaryGeneratingListener();
        LauncherFactory.create().execute(LauncherDiscoveryRequestBuilder.request().selectors(selectClass(load("OrderServiceTest"))).build(), results);
        results.getSummary().getFailures().forEach(failure -> fail(failure.getException()));
        assertEquals(3, results.getSummary().getTestsSucceededCount());
    }

    private static Class<?> load(String name) {
        return ClassUtils.resolveClassName("shop." + name, shop);
    }
}
