package holdfast.spring.boot;

import holdfast.FencedLock;
import holdfast.HoldfastException;
import holdfast.LockLostException;
import holdfast.NotAcquiredException;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Phaser;
import org.aopalliance.intercept.MethodInvocation;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ReflectionUtils;

/** One call of a {@link HoldfastLock} method, from the acquire to the release. */
record LockedCall(LockedMethod method, FencedLock lock, MethodInvocation call) {
    @Nullable Object run() throws Throwable {
        if (lock.getHoldCount() == 0) { // a reentered lock outlasts the call
            method.checkCallersTransaction(call);
        }
        acquire();
        CallRecord record = new CallRecord(lock, CurrentLock.innermost());
        Throwable failure = null;
        try {
            Object result = proceed(record);
            if (result instanceof Future<?> future) {
                failure = await(future);
            }
            return result;
        } catch (Throwable thrown) {
            failure = record.restate(thrown);
            throw failure;
        } finally {
            release(record, failure);
        }
    }

    private @Nullable Object proceed(CallRecord record) throws Throwable {
        CurrentLock.setInnermost(record);
        try {
            return LockedMethod.HAS_TRANSACTIONS ? Transactions.proceed(call, lock.getHoldCount() > 1) : call.proceed();
        } finally {
            CurrentLock.setInnermost(record.outer);
        }
    }

    private void acquire() throws InterruptedException {
        try {
            lock.lockWithin(method.maxWait);
        } catch (LockLostException loss) { // of a lock that it would reenter
            throw new RolledBackCallException(loss);
        } catch (InterruptedException e) {
            if (ReflectionUtils.declaresException(call.getMethod(), InterruptedException.class)) {
                throw e;
            }
            Thread.currentThread().interrupt();
            NotAcquiredException error = new NotAcquiredException(method.name + ": the wait was interrupted");
            error.initCause(e);
            throw error;
        }
    }

    /** Returns the future's error, if any. An interrupt does not end the future's work, so it does not end the wait. */
    @SuppressWarnings("FutureReturnValueIgnored")
    private static @Nullable Throwable await(Future<?> future) {
        if (future instanceof CompletionStage<?> stage) { // in a ForkJoinPool, its get would run other tasks, which could reenter the lock
            Phaser done = new Phaser(1);
            stage.whenComplete((value, error) -> done.arrive());
            done.awaitAdvance(0);
        }
        try {
            future.get();
            return null;
        } catch (ExecutionException | CancellationException e) {
            return e;
        } catch (InterruptedException e) {
            Throwable failure = await(future);
            Thread.currentThread().interrupt();
            return failure;
        }
    }

    private void release(CallRecord record, @Nullable Throwable failure) {
        try {
            lock.unlock();
        } catch (LockLostException loss) {
            if (failure == null) {
                throw record.report(loss);
            }
            failure.addSuppressed(loss);
        } catch (HoldfastException e) {
            LogFactory.getLog(HoldfastLock.class).warn(method.name + ": the release has failed: " + e.getMessage());
        }
    }
}
