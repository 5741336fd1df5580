package holdfast.spring.boot;

import org.springframework.aop.config.AopConfigUtils;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.context.annotation.Role;
import org.springframework.core.type.AnnotationMetadata;

/** Applies {@link HoldfastLock}. It has no condition, because an annotation that is ignored would lock nothing. */
@AutoConfiguration
@Import(HoldfastLockAutoConfiguration.Proxies.class)
public final class HoldfastLockAutoConfiguration {
    static final String ADVISOR = "holdfast.spring.boot.lockAdvisor";

    HoldfastLockAutoConfiguration() {}

    @Bean(ADVISOR)
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static LockAdvisor lockAdvisor() {
        return new LockAdvisor();
    }

    /** Neither bean has parameters, because autowiring them would create the application's factory beans early. */
    @Bean("holdfast.spring.boot.lockValidator")
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static LockValidator lockValidator() {
        return new LockValidator();
    }

    /** Boot enables proxies only with its default {@code spring.aop} properties. */
    static final class Proxies implements ImportBeanDefinitionRegistrar {
        @Override
        public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
            AopConfigUtils.registerAutoProxyCreatorIfNecessary(registry);
        }
    }
}
