package holdfast.spring.boot;

import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Metrics;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.ConfigurableEnvironment;

/** Provides the client, unless the application has its own, and its metrics if Micrometer is present. */
@AutoConfiguration
public final class HoldfastAutoConfiguration {
    HoldfastAutoConfiguration() {}

    /** Never lazy, so that a wrong property stops the start instead of failing each job. */
    @Bean
    @Lazy(false)
    @ConditionalOnMissingBean
    Holdfast holdfast(ConfigurableEnvironment environment, ObjectProvider<SslBundles> bundles, ObjectProvider<HoldfastMetrics> metrics) {
        HoldfastBuilder builder = ClientSettings.builder(environment, bundles);
        metrics.ifAvailable(meters -> builder.observer(meters::record));
        return builder.build();
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterRegistry.class)
    static class Micrometer {
        /** Lazy, because meters that no client feeds would claim that no lock is ever lost. */
        @Bean
        @Lazy
        @ConditionalOnMissingBean
        HoldfastMetrics holdfastMetrics(ObjectProvider<MeterRegistry> registry) {
            return new HoldfastMetrics(registry.getIfUnique(() -> Metrics.globalRegistry));
        }
    }
}
