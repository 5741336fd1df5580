package holdfast.spring.boot;

import java.util.Objects;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.Advisor;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.context.ApplicationContext;
import org.springframework.core.Ordered;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.interceptor.TransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Tells whether a locked call's work can join a transaction that commits after the release. It is loaded only with spring-tx. */
final class CallersTransaction {
    private CallersTransaction() {}

    static boolean isJoinedBy(MethodInvocation call, ApplicationContext context) {
        if (!TransactionSynchronizationManager.isActualTransactionActive()) {
            return false;
        }
        // A manager suspends only its own transaction, so with several the work may still join the caller's.
        return !suspends(call, context) || BeanFactoryUtils.beanNamesForTypeIncludingAncestors(context, PlatformTransactionManager.class).length > 1;
    }

    /** It asks the advisor that runs inside the lock, so every way to declare a transaction counts, and only if it takes effect. */
    private static boolean suspends(MethodInvocation call, ApplicationContext context) {
        if (!context.containsBean(LockAdvisor.TRANSACTION_ADVISOR)
                || context.getBean(LockAdvisor.TRANSACTION_ADVISOR, Ordered.class).getOrder() == Ordered.HIGHEST_PRECEDENCE // it may run first
                || !(context.getBean(LockAdvisor.TRANSACTION_ADVISOR, Advisor.class).getAdvice() instanceof TransactionInterceptor interceptor)) {
            return false;
        }
        TransactionAttributeSource source = interceptor.getTransactionAttributeSource();
        Class<?> type = AopUtils.getTargetClass(Objects.requireNonNull(call.getThis()));
        TransactionDefinition own = source == null ? null : source.getTransactionAttribute(call.getMethod(), type);
        return own != null && (own.getPropagationBehavior() == TransactionDefinition.PROPAGATION_REQUIRES_NEW
                || own.getPropagationBehavior() == TransactionDefinition.PROPAGATION_NOT_SUPPORTED);
    }
}
