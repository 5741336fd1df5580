package holdfast.spring.boot;

import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.autoproxy.AbstractAdvisorAutoProxyCreator;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.SmartInstantiationAwareBeanPostProcessor;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.core.PriorityOrdered;

/** Fails the start if a {@link HoldfastLock} method would not be locked as promised, even that of a lazy bean. */
@SuppressWarnings("NullAway.Init")
final class LockValidator implements BeanFactoryPostProcessor, PriorityOrdered, SmartInitializingSingleton {
    private DefaultListableBeanFactory beans;
    private LockAdvisor advisor;
    private final Map<String, Class<?>> created = new ConcurrentHashMap<>(); // the beans that have locked methods

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    /** A post-processor that is a bean would miss the beans that are created too early for a proxy. */
    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory factory) {
        beans = (DefaultListableBeanFactory) factory;
        advisor = factory.getBean(HoldfastLockAutoConfiguration.ADVISOR, LockAdvisor.class);
        for (BeanFactory each = factory; each instanceof ConfigurableListableBeanFactory level; each = level.getParentBeanFactory()) {
            Arrays.stream(level.getSingletonNames()).map(level::getSingleton).forEach(LockValidator::watchTransactions);
        }
        factory.addBeanPostProcessor(new SmartInstantiationAwareBeanPostProcessor() {
            @Override
            public Object getEarlyBeanReference(Object bean, String name) {
                advisor.methodsOf(bean.getClass()).values().forEach(LockedMethod::checkInCircularReference);
                return bean;
            }

            @Override
            public Object postProcessBeforeInitialization(Object bean, String name) {
                for (LockedMethod method : advisor.methodsOf(bean.getClass()).values()) {
                    method.require(beans.getBeanPostProcessors().stream().anyMatch(AbstractAdvisorAutoProxyCreator.class::isInstance),
                            "the bean is created too early for a proxy; inject it into post-processors with @Lazy");
                    checkDefinition(name, bean.getClass(), method); // before an init method runs
                    created.put(name, bean.getClass());
                }
                return bean;
            }

            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                watchTransactions(bean);
                return bean;
            }
        });
    }

    private static void watchTransactions(@Nullable Object bean) {
        if (LockedMethod.HAS_TRANSACTIONS) {
            Transactions.watch(bean);
        }
    }

    @Override
    public void afterSingletonsInstantiated() {
        created.forEach(this::check);
        for (String name : beans.getBeanNamesForType(Object.class, true, false)) {
            Class<?> type = beans.containsSingleton(name) ? null : beans.getType(name, false);
            if (type != null && !Modifier.isAbstract(type.getModifiers())) {
                check(name, type);
            }
        }
    }

    private void checkDefinition(String name, Class<?> type, LockedMethod method) {
        method.checkOpenInView();
        if (beans.containsBeanDefinition(name)) {
            method.checkWith(beans.getMergedBeanDefinition(name), type);
        }
    }

    private void check(String name, Class<?> type) {
        for (LockedMethod method : advisor.methodsOf(type).values()) {
            method.checkWith(advisor::client);
            checkDefinition(name, type, method);
            method.require(advisor.transactionOrder() != HIGHEST_PRECEDENCE,
                    "the lock must precede the transaction, so the order of @EnableTransactionManagement must not be HIGHEST_PRECEDENCE");
            Object bean = beans.getSingleton(name);
            if (bean != null && AopUtils.isJdkDynamicProxy(bean)) {
                method.require(Arrays.stream(bean.getClass().getMethods()).anyMatch(exposed -> advisor.find(exposed, type) == method),
                        "an interface-based proxy cannot intercept a method that is in no interface");
            }
        }
    }
}
