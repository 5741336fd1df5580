package holdfast.spring.boot;

import holdfast.Holdfast;
import java.util.concurrent.Executor;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.scheduling.TaskScheduler;

/**
 * Destroys the executors and schedulers just before Spring closes a client, so that the work they wait for keeps its locks.
 * Dependencies between the beans could do that too, but would create the client early, or form a cycle with one that needs an executor.
 */
final class ShutdownOrder implements DestructionAwareBeanPostProcessor, ApplicationListener<ApplicationStartedEvent> {
    private final ConfigurableApplicationContext context;
    private final DefaultListableBeanFactory beans;
    private volatile boolean started;

    private ShutdownOrder(ConfigurableApplicationContext context, DefaultListableBeanFactory beans) {
        this.context = context;
        this.beans = beans;
    }

    /** It is no bean, because a client can be created before the post-processors that are beans. */
    static void install(ConfigurableApplicationContext context, ConfigurableListableBeanFactory factory) {
        if (factory instanceof DefaultListableBeanFactory beans) {
            ShutdownOrder order = new ShutdownOrder(context, beans);
            beans.addBeanPostProcessor(order);
            context.addApplicationListener(order);
        }
    }

    @Override
    public void onApplicationEvent(ApplicationStartedEvent event) {
        started = true;
    }

    @Override
    public boolean requiresDestruction(Object bean) {
        return bean instanceof Holdfast;
    }

    /** A client that ends alone, as at the end of its scope, must leave the executors running. A failed start does not close the context. */
    @Override
    public void postProcessBeforeDestruction(Object client, String clientName) {
        boolean applicationEnds = context.isClosed() || !started;
        if (applicationEnds && beans.containsSingleton(clientName)) {
            // Other clients go first, and each gets here before it closes. An executor would close those that depend on it at once.
            destroyAll(Holdfast.class);
            destroyAll(Executor.class, TaskScheduler.class);
        }
    }

    /** It keeps Spring's order, in which the newest bean goes first. Spring skips a bean whose destruction has begun. */
    private void destroyAll(Class<?>... types) {
        String[] names = beans.getSingletonNames();
        for (int i = names.length - 1; i >= 0; i--) {
            if (existsAs(names[i], types)) {
                beans.destroySingleton(names[i]);
            }
        }
    }

    private boolean existsAs(String name, Class<?>... types) {
        return beans.containsSingleton(name) && Stream.of(types).anyMatch(type -> beans.isTypeMatch(name, type));
    }
}
