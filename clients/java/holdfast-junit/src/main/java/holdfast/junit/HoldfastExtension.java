package holdfast.junit;

import java.lang.annotation.Annotation;
import java.util.HashSet;
import java.util.Objects;
import java.util.Set;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Supplies parameters of the type {@link TestServer}. Each test gets a server of its own, which its {@code @BeforeEach} and
 * {@code @AfterEach} methods share. If a {@code @BeforeAll} method or the constructor takes one, the whole class shares that.
 *
 * <p>It does not redirect the application of a {@code @SpringBootTest}, and warns of that. Use {@link HoldfastTestConfiguration} there.
 */
public final class HoldfastExtension implements ParameterResolver, BeforeAllCallback, AfterEachCallback, AfterAllCallback {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(HoldfastExtension.class);

    /** JUnit calls this for {@code @ExtendWith(HoldfastExtension.class)}. */
    public HoldfastExtension() {}

    @Override
    public void beforeAll(ExtensionContext context) {
        Class<?> testClass = context.getRequiredTestClass();
        if (isSpringBootTest(testClass, new HashSet<>())) {
            System.getLogger(HoldfastExtension.class.getName()).log(System.Logger.Level.WARNING, testClass.getName()
                    + " is a @SpringBootTest, and HoldfastExtension does not keep its application from locking on the configured nodes: "
                    + "use @Import(HoldfastTestConfiguration.class) instead");
        }
    }

    /** It matches by name, because Spring may be absent, and looks into composed annotations and superclasses. */
    private static boolean isSpringBootTest(Class<?> type, Set<Class<?>> visited) {
        for (Annotation annotation : type.getAnnotations()) {
            Class<?> annotationType = annotation.annotationType();
            if (annotationType.getName().equals("org.springframework.boot.test.context.SpringBootTest")) {
                return true;
            }
            if (visited.add(annotationType) && isSpringBootTest(annotationType, visited)) {
                return true;
            }
        }
        Class<?> superclass = type.getSuperclass();
        return superclass != null && isSpringBootTest(superclass, visited);
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == TestServer.class;
    }

    @Override
    @SuppressWarnings("deprecation") // JUnit 5 lacks the replacement, computeIfAbsent
    public TestServer resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return Objects.requireNonNull(context.getStore(NAMESPACE).getOrComputeIfAbsent(TestServer.class, _ -> TestServer.start(), TestServer.class));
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
