package holdfast.spring.boot;

import holdfast.Holdfast;
import java.time.Duration;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.jspecify.annotations.Nullable;
import org.springframework.aot.hint.ExecutableMode;
import org.springframework.aot.hint.RuntimeHints;
import org.springframework.aot.hint.RuntimeHintsRegistrar;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.beans.factory.support.MergedBeanDefinitionPostProcessor;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.Environment;

/**
 * Closes the clients after the other beans, so that the work that Spring waits for keeps its locks. At a client's own place in Spring's
 * order, {@link Holdfast#prepareClose} ends the calls that would keep Spring waiting, and waits for the jobs that delay it, which may use
 * older beans. Work that would never end is stopped after {@link #workLimit}. No other bean changes its place.
 *
 * <p>Dependencies between the beans would create the client early, or form a cycle with one that needs an executor.
 */
final class LateClose implements MergedBeanDefinitionPostProcessor, DestructionAwareBeanPostProcessor, ApplicationListener<ApplicationStartedEvent> {
    private static final String DESTROY_METHOD = "prepareClose";

    /** Lets a native image call the destroy method. */
    static final class Hints implements RuntimeHintsRegistrar {
        @Override
        public void registerHints(RuntimeHints hints, @Nullable ClassLoader loader) {
            hints.reflection().registerType(Holdfast.class, type -> type.withMethod(DESTROY_METHOD, List.of(), ExecutableMode.INVOKE));
        }
    }

    private final ConfigurableApplicationContext context;
    private final Set<String> takenOver = ConcurrentHashMap.newKeySet();
    private final Queue<Holdfast> postponed = new ConcurrentLinkedQueue<>();
    private volatile boolean started;

    private LateClose(ConfigurableApplicationContext context) {
        this.context = context;
    }

    /** It is no bean, because a client can be created before the post-processors that are beans. */
    static void install(ConfigurableApplicationContext context, ConfigurableListableBeanFactory beans) {
        if (beans instanceof DefaultSingletonBeanRegistry registry) {
            LateClose lateClose = new LateClose(context);
            // The oldest disposable bean is destroyed last.
            registry.registerDisposableBean(LateClose.class.getName(), () -> lateClose.postponed.forEach(Holdfast::close));
            beans.addBeanPostProcessor(lateClose);
            context.addApplicationListener(lateClose);
        }
    }

    /** The wait is a destroy method, so that it follows every post-processor: that of a test closes the client at once. */
    @Override
    public void postProcessMergedBeanDefinition(RootBeanDefinition definition, Class<?> type, String name) {
        if (type == Holdfast.class && definition.isSingleton() && endsWithClose(definition)) {
            definition.setDestroyMethodName(DESTROY_METHOD);
            takenOver.add(name);
        }
    }

    private static boolean endsWithClose(RootBeanDefinition definition) {
        String method = definition.getDestroyMethodName();
        return method == null || method.equals(AbstractBeanDefinition.INFER_METHOD) || method.equals("close");
    }

    @Override
    public void onApplicationEvent(ApplicationStartedEvent event) {
        started = true;
    }

    @Override
    public boolean requiresDestruction(Object bean) {
        return bean instanceof Holdfast;
    }

    @Override
    public void postProcessBeforeDestruction(Object bean, String name) {
        if (bean instanceof Holdfast client && takenOver.contains(name)) {
            boolean applicationEnds = context.isClosed() || !started; // a failed start does not close the context
            if (applicationEnds) {
                postponed.add(client);
                client.stopWorkAfter(workLimit(context.getEnvironment()));
            } else {
                client.close();
            }
        }
    }

    /** A minute, and the periods for which Boot's executor and scheduler wait one after the other. Other executors do not show theirs. */
    static Duration workLimit(Environment environment) {
        Duration limit = Duration.ofMinutes(1);
        for (String kind : List.of("execution", "scheduling")) {
            String period = "spring.task." + kind + ".shutdown.await-termination-period";
            limit = limit.plus(Binder.get(environment).bind(period, Duration.class).orElse(Duration.ZERO));
        }
        return limit;
    }
}
