package holdfast.spring.boot;

import holdfast.Holdfast;
import holdfast.shedlock.HoldfastLockProvider;
import holdfast.spring.integration.HoldfastLockRegistry;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.integration.support.locks.LockRegistry;

/** Provides the adapter for each framework that is present, unless the application has its own bean for it. */
@AutoConfiguration(after = HoldfastAutoConfiguration.class)
@ConditionalOnSingleCandidate(Holdfast.class)
public final class HoldfastAdaptersAutoConfiguration {
    HoldfastAdaptersAutoConfiguration() {}

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass({LockProvider.class, HoldfastLockProvider.class})
    static class ShedLock {
        @Bean
        @ConditionalOnMissingBean(LockProvider.class)
        HoldfastLockProvider holdfastLockProvider(Holdfast holdfast, ConfigurableEnvironment environment) {
            return new HoldfastLockProvider(holdfast, PropertyBinder.keyPrefix(environment));
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass({LockRegistry.class, HoldfastLockRegistry.class})
    static class Integration {
        @Bean
        @ConditionalOnMissingBean(LockRegistry.class)
        HoldfastLockRegistry holdfastLockRegistry(Holdfast holdfast, ConfigurableEnvironment environment) {
            return new HoldfastLockRegistry(holdfast, PropertyBinder.keyPrefix(environment));
        }
    }
}
