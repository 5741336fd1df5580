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

/** Provides the client, unless the application has its own, and its metrics if Micrometer is present. */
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
