package holdfast.spring.boot;

import static java.util.stream.Collectors.toCollection;

import holdfast.Holdfast;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.scheduling.TaskScheduler;

/**
 * Postpones the close of a client until Spring has destroyed the executors and schedulers, so that the work they wait for keeps its
 * locks. The other beans keep their order, because their destroy methods may use an executor or end its tasks. Those that are older than
 * every executor still outlive the client, whose close can wait for jobs that use them.
 *
 * <p>Dependencies between the beans would create the client early, or form a cycle with one that needs an executor.
 */
final class ShutdownOrder implements DestructionAwareBeanPostProcessor, ApplicationListener<ApplicationStartedEvent> {
    private final ConfigurableApplicationContext context;
    private final DefaultListableBeanFactory beans;
    private final Queue<String> pending = new ConcurrentLinkedQueue<>();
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
            if (pending.isEmpty()) {
                pending.addAll(beansThatGoFirst());
            }
            // Another client among them gets here too, and continues with the same queue before it closes.
            for (String name = pending.poll(); name != null; name = pending.poll()) {
                beans.destroySingleton(name); // Spring skips a bean whose destruction has begun
            }
        }
    }

    /** Returns the beans in Spring's order, newest first, down to the oldest executor. It omits the ordinary beans that a client needs. */
    private List<String> beansThatGoFirst() {
        List<String> names = List.of(beans.getSingletonNames());
        Set<String> needed = new HashSet<>();
        names.stream().filter(this::isClient).forEach(client -> addDependencies(client, needed));
        List<String> first = names.stream().dropWhile(name -> !isExecutor(name))
                .filter(name -> !needed.contains(name) || isExecutor(name) || isClient(name)).collect(toCollection(ArrayList::new));
        Collections.reverse(first);
        return first;
    }

    private void addDependencies(String name, Set<String> found) {
        for (String dependency : beans.getDependenciesForBean(name)) {
            if (found.add(dependency)) {
                addDependencies(dependency, found);
            }
        }
    }

    private boolean isClient(String name) {
        return existsAs(name, Holdfast.class);
    }

    private boolean isExecutor(String name) {
        return existsAs(name, Executor.class) || existsAs(name, TaskScheduler.class);
    }

    private boolean existsAs(String name, Class<?> type) {
        return beans.containsSingleton(name) && beans.isTypeMatch(name, type);
    }
}
