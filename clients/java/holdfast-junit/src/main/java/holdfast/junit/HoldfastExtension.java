package holdfast.junit;

import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Supplies parameters of the type {@link TestServer}. Each test gets a server of its own, which its {@code @BeforeEach} and
 * {@code @AfterEach} methods share. If a {@code @BeforeAll} method or the constructor takes one, the whole class shares that.
 */
public final class HoldfastExtension implements ParameterResolver, AfterEachCallback, AfterAllCallback {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(HoldfastExtension.class);

    /** JUnit calls this for {@code @ExtendWith(HoldfastExtension.class)}. */
    public HoldfastExtension() {}

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == TestServer.class;
    }

    @Override
    public TestServer resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return context.getStore(NAMESPACE).getOrComputeIfAbsent(TestServer.class, key -> TestServer.start(), TestServer.class);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        closeServerOf(context);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        closeServerOf(context);
    }

    // A store closes an AutoCloseable only from JUnit 5.13 on.
    private static void closeServerOf(ExtensionContext context) {
        TestServer server = context.getStore(NAMESPACE).remove(TestServer.class, TestServer.class);
        if (server != null) {
            server.close();
        }
    }
}
