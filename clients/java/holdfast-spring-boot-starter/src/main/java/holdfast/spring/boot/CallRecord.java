package holdfast.spring.boot;

import holdfast.FencedLock;
import holdfast.Grant;
import holdfast.LockLostException;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** What has become of the transactions of one locked call, including those of the calls inside it. It belongs to the call's thread. */
final class CallRecord {
    final Grant grant;
    final @Nullable CallRecord outer;

    private final FencedLock lock;
    private boolean committed;
    private boolean rolledBack; // after a loss

    CallRecord(FencedLock lock, @Nullable CallRecord outer) {
        this.lock = lock;
        this.outer = outer;
        grant = lock.grant();
    }

    /** Returns the loss of this call's lock or of an enclosing call's, or null. */
    @Nullable LockLostException findLoss() {
        try {
            withOuter().forEach(call -> call.lock.token());
            return null;
        } catch (LockLostException loss) {
            return loss;
        }
    }

    /** A commit begins, and may succeed even if it throws. */
    void onCommit() {
        withOuter().forEach(call -> call.committed = true);
    }

    void onRollback() {
        if (findLoss() != null) {
            withOuter().forEach(call -> call.rolledBack = true);
        }
    }

    /** Returns the exception that tells the caller of the loss. */
    RuntimeException report(LockLostException loss) {
        return rolledBack && !committed ? new RolledBackCallException(loss) : new UnprotectedCallException(loss);
    }

    /** Returns what to throw for the method's exception. If that reports a loss, it describes only a part of this call. */
    Throwable restate(Throwable thrown) {
        Throwable restated = switch (thrown) {
            case RolledBackCallException inner -> report(inner.loss());
            case UnprotectedCallException inner when isOwn(inner.loss()) -> report(inner.loss());
            case LockLostException loss when isOwn(loss) -> report(loss);
            default -> thrown;
        };
        if (restated.getClass() == thrown.getClass()) {
            return thrown;
        }
        restated.addSuppressed(thrown); // not the cause, because retry rules also match causes
        return restated;
    }

    private boolean isOwn(LockLostException loss) {
        return loss.token() == grant.token() && loss.key().equals(grant.key());
    }

    private Stream<CallRecord> withOuter() {
        return outer == null ? Stream.of(this) : Stream.concat(Stream.of(this), outer.withOuter());
    }
}
