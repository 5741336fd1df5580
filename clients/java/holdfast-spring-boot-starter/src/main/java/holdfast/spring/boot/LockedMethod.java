package holdfast.spring.boot;

import holdfast.FencedLock;
import holdfast.Holdfast;
import holdfast.LockOptions;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.Arrays;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.context.ApplicationContext;
import org.springframework.context.expression.BeanFactoryResolver;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.MergedAnnotation;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.util.ClassUtils;

/** A {@link HoldfastLock} method of one class, with its validated attributes. Every error names the method. */
final class LockedMethod {
    static final boolean HAS_TRANSACTIONS =
            ClassUtils.isPresent("org.springframework.transaction.support.TransactionSynchronizationManager", LockedMethod.class.getClassLoader());
    /** Reactive types that Spring's registry knows only with Reactor, and the results that Spring MVC completes later. */
    private static final Set<String> DEFERRED_TYPES = Set.of("java.util.concurrent.Flow$Publisher", "org.reactivestreams.Publisher",
            "kotlinx.coroutines.flow.Flow", "kotlinx.coroutines.Job", "java.util.concurrent.Callable",
            "org.springframework.web.context.request.async.DeferredResult", "org.springframework.web.context.request.async.WebAsyncTask");
    private static final String OPEN_IN_VIEW = "spring.jpa.open-in-view";
    private static final String LIFECYCLE = "a proxy cannot intercept an init or destroy method; call another bean, or use an ApplicationRunner";

    final String name;
    final Duration maxWait;

    private final Method method;
    private final MergedAnnotation<HoldfastLock> annotation;
    private final ApplicationContext context;
    private final KeyTemplate key;
    private final LockOptions options;

    LockedMethod(Class<?> type, Method method, MergedAnnotation<HoldfastLock> annotation, ApplicationContext context) {
        this.method = method;
        this.annotation = annotation;
        this.context = context;
        name = "@HoldfastLock on " + ClassUtils.getQualifiedMethodName(method, type);
        checkInterceptable(type);
        checkEndsWithItsWork(type);
        Method annotated = (Method) Objects.requireNonNull(annotation.getSource()); // an override may rename the key's parameters
        long locks = MergedAnnotations.from(annotated).stream(HoldfastLock.class).map(MergedAnnotation::getMetaTypes).distinct().count();
        require(locks <= 1, "its annotations contain more than one lock; keep one, or use Holdfast.acquireAll");
        key = attribute("key", text -> new KeyTemplate(text, annotated));
        maxWait = attribute("maxWait", DurationStyle::detectAndParse);
        require(!maxWait.isNegative(), "maxWait: must not be negative");
        LockOptions defaults = LockOptions.defaults();
        LockOptions leased = attribute("lease", text -> text.isEmpty() ? defaults : defaults.lease(DurationStyle.detectAndParse(text)));
        options = attribute("maxHold", text -> text.isEmpty() ? leased : leased.maxHold(DurationStyle.detectAndParse(text)));
    }

    FencedLock lockFor(Holdfast client, @Nullable Object[] arguments) {
        return explained("key", () -> client.lock(key.evaluate(arguments, new BeanFactoryResolver(context)), options));
    }

    void checkCallersTransaction(MethodInvocation call) {
        require(!HAS_TRANSACTIONS || !Transactions.joinsOpenOne(call, context),
                "it is called inside an open transaction, which may have read stale data and would commit after the release; lock the caller "
                + "with the same key, or give this method @Transactional(propagation = REQUIRES_NEW), or NOT_SUPPORTED if it uses no database");
    }

    /** Boot defines that bean unless the property is false, or the application has an open-in-view filter or interceptor of its own. */
    void checkOpenInView() {
        require(!context.containsBean("openEntityManagerInViewInterceptorConfigurer") || context.getEnvironment().containsProperty(OPEN_IN_VIEW),
                "open-in-view is on by default, so the method would get the stale copy of an entity that its request has read before the lock; "
                + "set " + OPEN_IN_VIEW + "=false, or set it to true if no request does that");
    }

    /** Checks that there is a client, and that it accepts the key's literal text. Nothing is sent. */
    void checkWith(Supplier<Holdfast> clients) {
        Holdfast client = explained("it needs a single or primary Holdfast bean", clients);
        explained("key", () -> client.lock(key.example(), options));
    }

    void checkWith(BeanDefinition bean, Class<?> type) {
        String destroy = bean.getDestroyMethodName();
        require(!isCallback(bean.getInitMethodName()) && !isCallback(destroy), LIFECYCLE);
        boolean inferred = AbstractBeanDefinition.INFER_METHOD.equals(destroy) || (destroy == null && AutoCloseable.class.isAssignableFrom(type));
        if (inferred && !bean.isPrototype() && !DisposableBean.class.isAssignableFrom(type) && Modifier.isPublic(method.getModifiers())) {
            require(!isCallback(ClassUtils.hasMethod(type, "close") ? "close" : "shutdown"), LIFECYCLE);
        }
    }

    /** Such a bean's jobs and listeners are registered without its proxy. Kafka's, JMS's and RabbitMQ's listeners are message mappings. */
    void checkInCircularReference() {
        require(!has(Scheduled.class.getName()) && !has("org.springframework.messaging.handler.annotation.MessageMapping"),
                "a job or listener bypasses the proxy of a bean in a circular reference; inject the bean with @Lazy");
    }

    void require(boolean condition, String problem) {
        if (!condition) {
            throw new IllegalStateException(name + ": " + problem);
        }
    }

    private void checkInterceptable(Class<?> type) {
        int modifiers = method.getModifiers();
        require(!Modifier.isPrivate(modifiers) && !Modifier.isStatic(modifiers), "a proxy cannot intercept a private or static method");
        boolean isFinal = Modifier.isFinal(modifiers) || Modifier.isFinal(type.getModifiers());
        require(!isFinal || Proxy.isProxyClass(type), "a proxy cannot intercept a final method or class");
        boolean samePackage = method.getDeclaringClass().getPackageName().equals(type.getPackageName());
        require(samePackage || Modifier.isPublic(modifiers) || Modifier.isProtected(modifiers),
                "a proxy cannot intercept a package-private method of another package");
        require(!has("jakarta.annotation.PostConstruct") && !has("jakarta.annotation.PreDestroy"), LIFECYCLE);
        require(!(InitializingBean.class.isAssignableFrom(type) && isCallback("afterPropertiesSet")), LIFECYCLE);
        require(!(DisposableBean.class.isAssignableFrom(type) && isCallback("destroy")), LIFECYCLE);
    }

    private boolean has(String annotationType) {
        return MergedAnnotations.from(method, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY).isPresent(annotationType);
    }

    private boolean isCallback(@Nullable String methodName) {
        return method.getName().equals(methodName) && method.getParameterCount() == 0;
    }

    private void checkEndsWithItsWork(Class<?> type) {
        String consequence = ", so the lock would end before its work; use Holdfast.withLockAsync";
        boolean suspends = Arrays.stream(method.getParameterTypes()).anyMatch(each -> each.getName().equals("kotlin.coroutines.Continuation"));
        require(!suspends, "it is a suspend function" + consequence);
        Class<?> result = ResolvableType.forMethodReturnType(method, type).toClass();
        if (Future.class.isAssignableFrom(result) || CompletionStage.class.isAssignableFrom(result)) {
            boolean async = AnnotatedElementUtils.hasAnnotation(method, Async.class) || AnnotatedElementUtils.hasAnnotation(type, Async.class);
            require(async, "it returns a future without @Async" + consequence);
        } else {
            require(!isDeferred(result), "it returns a reactive or deferred type" + consequence);
        }
    }

    private static boolean isDeferred(Class<?> type) {
        return DEFERRED_TYPES.contains(type.getName()) || ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null
                || Arrays.stream(type.getInterfaces()).anyMatch(LockedMethod::isDeferred)
                || (type.getSuperclass() != null && isDeferred(type.getSuperclass()));
    }

    private <T> T attribute(String attribute, Function<String, T> parse) {
        return explained(attribute, () -> parse.apply(context.getEnvironment().resolveRequiredPlaceholders(annotation.getString(attribute))));
    }

    private <T> T explained(String subject, Supplier<T> step) {
        try {
            return step.get();
        } catch (RuntimeException e) {
            String problem = String.valueOf(e.getMessage());
            String prefix = problem.startsWith(subject + ": ") ? "" : subject + ": ";
            IllegalArgumentException error = new IllegalArgumentException(name + ": " + prefix + problem);
            error.addSuppressed(e); // Boot's failure analyzers would report a cause in place of the method's name
            throw error;
        }
    }
}
