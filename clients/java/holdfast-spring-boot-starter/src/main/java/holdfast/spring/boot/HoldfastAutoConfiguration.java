package holdfast.spring.boot;

import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import io.micrometer.core.instrument.MeterRegistry;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.ImportRuntimeHints;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Role;
import org.springframework.core.env.ConfigurableEnvironment;

/**
 * Provides the client, unless the application has its own, and its metrics if Micrometer is present.
 *
 * <p>The application does not start with an invalid or unknown property, or with no addresses and an empty {@code HOLDFAST_ADDRS}.
 * With a {@code Holdfast} bean of your own, only {@code holdfast.key-prefix} applies, and a warning names the other properties that are
 * set. Pass that prefix yourself to a provider or registry of your own: instances with different prefixes do not exclude each other.
 *
 * <p>An SSL bundle must not have {@code options}. With {@code reload-on-update}, a renewal applies to the next connection, unless its
 * key and certificate do not match. The health indicator reports {@link Holdfast#status} and never blocks; it notices a single node
 * that freezes after about 8 s. The properties have reflection hints, but native images are untried.
 *
 * <h2>Shutdown</h2>
 *
 * <p>Spring destroys beans in the reverse order of their creation. The client takes part in three steps:
 *
 * <ol>
 *   <li>Spring stops its lifecycle beans, and destroys the beans that were created after the client or depend on it. The client works
 *       as usual, so the tasks of an executor among those beans must end by themselves.
 *   <li>Spring calls {@link Holdfast#prepareClose}. It ends {@code lead} and {@code follow}, and waits up to 10 s for a leader's work,
 *       and up to 30 s for the locks with {@code delayClose}, such as those of ShedLock jobs. No further ShedLock job starts, and a
 *       registry's {@code tryLock()} without a wait fails. Other acquires succeed for 30 s more, so make an executor depend on the
 *       beans that its tasks use.
 *   <li>Spring destroys the remaining beans of the client's context, and then closes the client.
 * </ol>
 *
 * <p>Work that still holds a lock a minute after the second step began is {@linkplain Holdfast#stopWorkAfter stopped as after a loss}.
 * Automatic extension continues until the release, so unlock even if {@code isHeldByCurrentThread} is false. A lease that you extend by
 * hand expires. A ShedLock job's lease expires too: {@code LockExtender.extendActiveLock} throws, and {@code SimpleLock.extend} returns
 * an empty result. Only {@code KeepAliveLockProvider} still renews its locks, because it cannot stop a job. Such a job must end by itself.
 *
 * <p>The periods {@code spring.task.execution.shutdown.await-termination-period} and
 * {@code spring.task.scheduling.shutdown.await-termination-period} are added to that minute. <b>If an executor of your own waits longer,
 * set one of them too.</b> Spring does not wait for a plain {@code ExecutorService} bean, so its tasks can outlast their locks.
 *
 * <p>A {@code Holdfast} bean of your own closes last too, even after the beans that it depends on. If it needs one of them to reach the
 * nodes, such as a tunnel, set {@code destroyMethod = ""}, close it from a bean that depends on it, and make your executors depend on
 * that bean with {@code @DependsOn}.
 */
@AutoConfiguration
@ImportRuntimeHints({PropertyHints.class, LateClose.Hints.class})
public final class HoldfastAutoConfiguration {
    private static final String INTERNAL = "holdfast.spring.boot."; // keeps bean names apart from the application's

    HoldfastAutoConfiguration() {}

    /** Never lazy, so that a wrong property stops the start instead of failing each job. */
    @Bean
    @Lazy(false)
    @ConditionalOnMissingBean
    Holdfast holdfast(ConfigurableEnvironment environment, ObjectProvider<SslBundles> bundles, ObjectProvider<EventBuffer> events) {
        HoldfastBuilder builder = ClientSettings.builder(environment, bundles);
        events.ifAvailable(buffer -> builder.observer(buffer::record));
        return builder.build();
    }

    @Bean(INTERNAL + "lateClose")
    static BeanFactoryPostProcessor lateClose(ConfigurableApplicationContext context) {
        return beans -> LateClose.install(context, beans);
    }

    /** Spring reads a nested class before the methods above, so the condition does not see the starter's client. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnBean(Holdfast.class)
    static class OwnClient {
        @Bean(INTERNAL + "ignoredProperties")
        IgnoredProperties ignoredProperties(ConfigurableApplicationContext context) {
            return new IgnoredProperties(context);
        }
    }

    /** The role keeps Spring from warning of these beans if the client is created before the post-processors. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterRegistry.class)
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static class Micrometer {
        @Bean(INTERNAL + "metricsBinder")
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        MetricsBinder metricsBinder(ApplicationContext context) {
            return new MetricsBinder(context);
        }

        /** Lazy, because meters that no client feeds would claim that no lock is ever lost. */
        @Bean
        @Lazy
        @ConditionalOnMissingBean
        HoldfastMetrics holdfastMetrics(MetricsBinder binder) {
            return binder.metrics();
        }

        /** For the starter's client, which must not fetch the metrics: those of the application would need a registry. */
        @Bean(INTERNAL + "events")
        @Lazy
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        EventBuffer events(MetricsBinder binder, ObjectProvider<HoldfastMetrics> metrics) {
            return binder.bufferFor(() -> metrics.getObject()::record);
        }
    }
}
