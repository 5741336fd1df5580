package holdfast.spring.boot;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NEVER;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.support.TransactionSynchronizationManager.isActualTransactionActive;
import static org.springframework.transaction.support.TransactionSynchronizationManager.isSynchronizationActive;

import holdfast.LockLostException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.context.ApplicationContext;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;

/** Listens to one manager, so that a locked call's transactions commit under its lock or not at all. It is loaded only with spring-tx. */
record Transactions(AbstractPlatformTransactionManager manager) implements TransactionExecutionListener {
    private static final String TEST_CONTEXT = "org.springframework.test.context.transaction.TransactionContext";
    private static final boolean HAS_TESTS = ClassUtils.isPresent(TEST_CONTEXT, Transactions.class.getClassLoader());
    private static final ThreadLocal<List<Begun>> BEGUN = ThreadLocal.withInitial(ArrayList::new); // the innermost is first

    /** What Spring does not tell of a thread's transaction. It has ended once its commit or rollback has begun. */
    private record Begun(AbstractPlatformTransactionManager manager, TransactionExecution execution, boolean byTest, boolean ended) {
        Begun endedIf(boolean condition) {
            return condition ? new Begun(manager, execution, byTest, true) : this;
        }

        boolean counts() {
            return !ended && !byTest;
        }

        /** No listener hears of a suspension, so this asks the manager. */
        boolean isSuspended() {
            boolean active = isActualTransactionActive();
            try {
                manager.commit(manager.getTransaction(new DefaultTransactionDefinition(PROPAGATION_NEVER)));
                TransactionSynchronizationManager.setActualTransactionActive(active); // in afterCompletion, that commit resets it
                return true;
            } catch (IllegalTransactionStateException e) {
                return false;
            }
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
        List<Begun> begun = innermostOfEachManager();
        boolean innermostIsOpen = isActualTransactionActive() && isSynchronizationActive() && (begun.isEmpty() || begun.getFirst().counts());
        if (!innermostIsOpen && begun.stream().filter(Begun::counts).allMatch(Begun::isSuspended)) {
            return false;
        }
        // Asking the interceptor covers every way to declare a transaction, and only those that take effect.
        Class<?> type = AopUtils.getTargetClass(Objects.requireNonNull(call.getThis()));
        return context.getBeanProvider(TransactionAspectSupport.class).stream()
                .map(TransactionAspectSupport::getTransactionAttributeSource).filter(Objects::nonNull)
                .map(source -> source.getTransactionAttribute(call.getMethod(), type)).filter(Objects::nonNull)
                .noneMatch(own -> List.of(PROPAGATION_REQUIRES_NEW, PROPAGATION_NOT_SUPPORTED).contains(own.getPropagationBehavior()));
    }

    /**
     * Suspends what the call must not share with its caller. A scope without a transaction, as of {@code SUPPORTS}, keeps the entities
     * that were read before the lock, unless it has only connections. An ended transaction would drop the writes, or commit them too late.
     */
    static @Nullable Object proceed(MethodInvocation call, boolean reentered) throws Throwable {
        List<Begun> begun = innermostOfEachManager();
        List<Runnable> resumptions = new ArrayList<>();
        try {
            if (!reentered && isSynchronizationActive() && !isActualTransactionActive()
                    && !TransactionSynchronizationManager.getResourceMap().keySet().stream().allMatch(javax.sql.DataSource.class::isInstance)) {
                resumptions.add(suspendScope());
            }
            for (Begun each : begun) {
                if (each.ended && begun.getFirst().ended) {
                    TransactionStatus suspension = each.manager.getTransaction(new DefaultTransactionDefinition(PROPAGATION_NOT_SUPPORTED));
                    resumptions.add(0, () -> each.manager.commit(suspension));
                }
            }
            return call.proceed();
        } finally {
            resumptions.forEach(Runnable::run);
        }
    }

    /** Returns what resumes the scope. A manager would suspend it only to begin a transaction. */
    private static Runnable suspendScope() {
        List<TransactionSynchronization> callbacks = TransactionSynchronizationManager.getSynchronizations();
        String name = TransactionSynchronizationManager.getCurrentTransactionName();
        boolean readOnly = TransactionSynchronizationManager.isCurrentTransactionReadOnly();
        Integer isolation = TransactionSynchronizationManager.getCurrentTransactionIsolationLevel();
        callbacks.forEach(TransactionSynchronization::suspend);
        TransactionSynchronizationManager.clear();
        return () -> {
            TransactionSynchronizationManager.initSynchronization();
            TransactionSynchronizationManager.setCurrentTransactionName(name);
            TransactionSynchronizationManager.setCurrentTransactionReadOnly(readOnly);
            TransactionSynchronizationManager.setCurrentTransactionIsolationLevel(isolation);
            callbacks.forEach(TransactionSynchronization::resume);
            callbacks.forEach(TransactionSynchronizationManager::registerSynchronization);
        };
    }

    @Override
    public void afterBegin(TransactionExecution execution, @Nullable Throwable failure) {
        if (failure == null && execution.isNewTransaction() && isSynchronizationActive()) {
            boolean byTest = HAS_TESTS && StackWalker.getInstance().walk(frames -> frames.anyMatch(
                    frame -> frame.getClassName().equals(TEST_CONTEXT) && frame.getMethodName().equals("startTransaction")));
            begun().add(0, new Begun(manager, execution, byTest, false));
        }
    }

    @Override
    public void beforeCommit(TransactionExecution execution) {
        begun().replaceAll(each -> each.endedIf(each.execution.equals(execution)));
        CallRecord call = CurrentLock.innermost();
        if (call == null) {
            return;
        }
        LockLostException loss = call.findLoss();
        if (loss != null) {
            recordRollback(execution);
            throw call.report(loss); // the manager then rolls back
        }
        if (canWrite(execution)) {
            call.onCommit();
        }
    }

    @Override
    public void beforeRollback(TransactionExecution execution) {
        begun().replaceAll(each -> each.endedIf(each.execution.equals(execution)));
        recordRollback(execution);
    }

    private static void recordRollback(TransactionExecution execution) {
        CallRecord call = CurrentLock.innermost();
        if (call != null && canWrite(execution)) {
            call.onRollback();
        }
    }

    /** A savepoint decides nothing, and a read-only transaction has nothing to commit or undo. */
    private static boolean canWrite(TransactionExecution execution) {
        return execution.isNewTransaction() && !execution.isReadOnly();
    }

    @Override
    public void afterCommit(TransactionExecution execution, @Nullable Throwable failure) {
        begun().removeIf(each -> each.execution.equals(execution));
    }

    @Override
    public void afterRollback(TransactionExecution execution, @Nullable Throwable failure) {
        begun().removeIf(each -> each.execution.equals(execution));
    }

    /** A manager's other transactions are suspended. */
    private static List<Begun> innermostOfEachManager() {
        boolean inAfterCompletion = isActualTransactionActive() && !isSynchronizationActive(); // also if a callback has vetoed the commit
        Map<Object, Begun> byManager = new LinkedHashMap<>();
        begun().forEach(each -> byManager.putIfAbsent(each.manager, each.endedIf(inAfterCompletion && byManager.isEmpty())));
        return List.copyOf(byManager.values());
    }

    private static List<Begun> begun() {
        BEGUN.get().removeIf(each -> each.execution.isCompleted()); // some failed commits reach no listener
        return BEGUN.get();
    }
}
