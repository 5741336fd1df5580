package holdfast.spring.boot;

import org.springframework.aop.config.AopConfigUtils;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.context.annotation.Role;
import org.springframework.core.type.AnnotationMetadata;

/** Applies {@link HoldfastLock}. It has no condition, because an annotation that is ignored would lock nothing. */
@AutoConfiguration
@Import(HoldfastLockAutoConfiguration.Proxies.class)
public final class HoldfastLockAutoConfiguration {
    private static final String ADVISOR = "holdfast.spring.boot.lockAdvisor";

    HoldfastLockAutoConfiguration() {}

    @Bean(ADVISOR)
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static LockAdvisor lockAdvisor(ApplicationContext context) {
        return new LockAdvisor(context);
    }

    /** It gets the advisor by name, because a search by type could create the application's factory beans early. */
    @Bean("holdfast.spring.boot.lockValidator")
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static LockValidator lockValidator(ApplicationContext context) {
        return new LockValidator((DefaultListableBeanFactory) context.getAutowireCapableBeanFactory(), context.getBean(ADVISOR, LockAdvisor.class));
    }

    /** Boot enables proxies only with its default {@code spring.aop} properties. */
    static final class Proxies implements ImportBeanDefinitionRegistrar {
        @Override
        public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
            AopConfigUtils.registerAutoProxyCreatorIfNecessary(registry);
        }
    }
}
