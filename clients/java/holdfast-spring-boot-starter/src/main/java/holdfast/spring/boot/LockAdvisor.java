package holdfast.spring.boot;

import holdfast.Holdfast;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.StaticMethodMatcherPointcutAdvisor;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationContextAware;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.MergedAnnotation;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Finds the {@link HoldfastLock} methods, and intercepts them. Spring creates advisors early, so it depends on no bean. */
@SuppressWarnings("serial") // it is never serialized
final class LockAdvisor extends StaticMethodMatcherPointcutAdvisor implements ApplicationContextAware {
    private static final String TRANSACTION_ADVISOR = "org.springframework.transaction.config.internalTransactionAdvisor";

    @SuppressWarnings("NullAway.Init")
    private ApplicationContext context;
    private final Map<Class<?>, Map<Method, LockedMethod>> byClass = new ConcurrentHashMap<>();
    private volatile @Nullable Holdfast client;

    LockAdvisor() {
        setClassFilter(type -> !methodsOf(type).isEmpty());
        setAdvice((MethodInterceptor) this::invoke);
    }

    @Override
    public void setApplicationContext(ApplicationContext context) {
        this.context = context;
    }

    @Override
    public boolean matches(Method method, Class<?> type) {
        return find(method, type) != null;
    }

    /** Just outside the transaction, so that by default a call that Spring Security refuses takes no lock. */
    @Override
    public int getOrder() {
        return Math.max(transactionOrder(), HIGHEST_PRECEDENCE + 1) - 1;
    }

    int transactionOrder() {
        return context.containsBean(TRANSACTION_ADVISOR) ? context.getBean(TRANSACTION_ADVISOR, Ordered.class).getOrder() : LOWEST_PRECEDENCE;
    }

    /** It is kept, because reentrancy needs one client even if its bean is a prototype. */
    Holdfast client() {
        if (client == null) {
            client = context.getBean(Holdfast.class);
        }
        return client;
    }

    /** Throws if one of them is invalid. */
    Map<Method, LockedMethod> methodsOf(Class<?> beanClass) {
        return byClass.computeIfAbsent(ClassUtils.getUserClass(beanClass), type -> {
            Map<Method, LockedMethod> methods = new HashMap<>();
            annotationsOf(type).forEach((method, found) -> methods.put(method, new LockedMethod(type, method, found, context)));
            return methods;
        });
    }

    @Nullable LockedMethod find(Method method, Class<?> type) {
        return methodsOf(type).get(AopUtils.getMostSpecificMethod(method, type));
    }

    private @Nullable Object invoke(MethodInvocation call) throws Throwable {
        Class<?> type = Objects.requireNonNull(call.getThis()).getClass();
        LockedMethod method = Objects.requireNonNull(find(call.getMethod(), type));
        return new LockedCall(method, method.lockFor(client(), call.getArguments()), call).run();
    }

    private static Map<Method, MergedAnnotation<HoldfastLock>> annotationsOf(Class<?> type) {
        if (MergedAnnotations.from(type, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY).isPresent(HoldfastLock.class)) {
            throw new IllegalStateException("@HoldfastLock on " + type.getName() + ": it locks nothing on a class; annotate the methods");
        }
        Map<Method, MergedAnnotation<HoldfastLock>> annotations = new HashMap<>();
        for (Method declared : declaredMethods(type)) {
            var annotation = MergedAnnotations.from(declared, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY).get(HoldfastLock.class);
            if (annotation.isPresent()) {
                annotations.putIfAbsent(AopUtils.getMostSpecificMethod(declared, type), annotation);
            }
        }
        return annotations;
    }

    /** Returns those of the class, then of its superclasses, then of its interfaces, which an inherited method may implement. */
    private static List<Method> declaredMethods(Class<?> type) {
        List<Method> methods = new ArrayList<>();
        try {
            ReflectionUtils.doWithMethods(type, methods::add, ReflectionUtils.USER_DECLARED_METHODS);
            ClassUtils.getAllInterfacesForClassAsSet(type).forEach(each -> methods.addAll(List.of(each.getMethods())));
        } catch (IllegalStateException | LinkageError _) {
            // A method names a missing optional class, which must not fail an application without the annotation.
        }
        return methods;
    }
}
