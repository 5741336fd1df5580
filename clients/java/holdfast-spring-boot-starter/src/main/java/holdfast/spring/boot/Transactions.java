package holdfast.spring.boot;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.support.TransactionSynchronizationManager.isActualTransactionActive;
import static org.springframework.transaction.support.TransactionSynchronizationManager.isSynchronizationActive;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.function.Function;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.context.ApplicationContext;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;

/** Listens to one manager, so that a locked call's transactions commit under its lock or not at all. It is loaded only with spring-tx. */
record Transactions(AbstractPlatformTransactionManager manager) implements TransactionExecutionListener {
    private static final String TEST_CONTEXT = "org.springframework.test.context.transaction.TransactionContext";
    private static final boolean HAS_TESTS = ClassUtils.isPresent(TEST_CONTEXT, Transactions.class.getClassLoader());
    private static final ThreadLocal<@Nullable Begun> INNERMOST = new ThreadLocal<>();

    /** What Spring does not tell of a thread's transaction. It has ended once its commit or rollback has begun. */
    private record Begun(AbstractPlatformTransactionManager manager, TransactionExecution execution, boolean byTest, boolean ended,
            @Nullable Begun outer) {
        Begun asEnded() {
            return new Begun(manager, execution, byTest, true, outer);
        }
    }

    /** Listens to the manager that the bean is or uses. Boot would add a listener bean only to its own manager. */
    static void watch(@Nullable Object bean) {
        if (bean instanceof TransactionTemplate template) {
            watch(template.getTransactionManager());
        } else if (bean instanceof TransactionAspectSupport aspect) {
            watch(aspect.getTransactionManager());
        } else if (bean instanceof AbstractPlatformTransactionManager manager && !AopUtils.isAopProxy(manager)) {
            List<TransactionExecutionListener> listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
            listeners.removeIf(Transactions.class::isInstance);
            listeners.add(new Transactions(manager));
            manager.setTransactionExecutionListeners(listeners);
        }
    }

    /** Returns whether the call would work in a transaction of the application that commits after it. */
    static boolean joinsOpenOne(MethodInvocation call, ApplicationContext context) {
        Begun current = current();
        if (!isActualTransactionActive() || !isSynchronizationActive() || (current != null && (current.ended || current.byTest))) {
            return false;
        }
        // Asking the interceptor covers every way to declare a transaction, and only those that take effect.
        Class<?> type = AopUtils.getTargetClass(Objects.requireNonNull(call.getThis()));
        return context.getBeanProvider(TransactionAspectSupport.class).stream()
                .map(TransactionAspectSupport::getTransactionAttributeSource).filter(Objects::nonNull)
                .map(source -> source.getTransactionAttribute(call.getMethod(), type)).filter(Objects::nonNull)
                .noneMatch(own -> List.of(PROPAGATION_REQUIRES_NEW, PROPAGATION_NOT_SUPPORTED).contains(own.getPropagationBehavior()));
    }

    /** Suspends a transaction that has ended. The call would join it, and its writes be dropped, or be committed after the release. */
    static @Nullable Object proceed(MethodInvocation call) throws Throwable {
        Begun current = current();
        boolean inAfterCompletion = isActualTransactionActive() && !isSynchronizationActive(); // also if a callback has vetoed the commit
        if (current == null || !(current.ended || inAfterCompletion)) {
            return call.proceed();
        }
        TransactionStatus suspension = current.manager.getTransaction(new DefaultTransactionDefinition(PROPAGATION_NOT_SUPPORTED));
        try {
            return call.proceed();
        } finally {
            current.manager.commit(suspension);
        }
    }

    @Override
    public void afterBegin(TransactionExecution execution, @Nullable Throwable failure) {
        if (failure == null && execution.isNewTransaction() && isSynchronizationActive()) {
            boolean byTest = HAS_TESTS && StackWalker.getInstance().walk(frames -> frames.anyMatch(
                    frame -> frame.getClassName().equals(TEST_CONTEXT) && frame.getMethodName().equals("startTransaction")));
            INNERMOST.set(new Begun(manager, execution, byTest, false, current()));
        }
    }

    @Override
    public void beforeCommit(TransactionExecution execution) {
        replace(execution, Begun::asEnded);
        CurrentLock.throwIfAnyIsLost(); // the manager then rolls back
    }

    @Override
    public void beforeRollback(TransactionExecution execution) {
        replace(execution, Begun::asEnded);
    }

    @Override
    public void afterCommit(TransactionExecution execution, @Nullable Throwable failure) {
        replace(execution, Begun::outer);
    }

    @Override
    public void afterRollback(TransactionExecution execution, @Nullable Throwable failure) {
        replace(execution, Begun::outer);
    }

    private static void replace(TransactionExecution execution, Function<Begun, @Nullable Begun> next) {
        Begun current = current();
        if (current != null && current.execution.equals(execution)) {
            INNERMOST.set(next.apply(current));
        }
    }

    private static @Nullable Begun current() {
        Begun begun = INNERMOST.get();
        while (begun != null && begun.execution.isCompleted()) { // some failed commits reach no listener
            begun = begun.outer;
        }
        return begun;
    }
}
