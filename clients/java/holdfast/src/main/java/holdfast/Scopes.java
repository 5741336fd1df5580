package holdfast;

import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** Runs the program's work under a lock, and releases the lock however the work ends. */
final class Scopes {
    private Scopes() {}

    /** A loss interrupts the work, and takes the place of its result or exception. */
    static <T extends @Nullable Object, E extends Exception> T run(Grant grant, Holdfast.Computation<T, E> work) throws E {
        if (!grant.hold.isHeld()) {
            grant.close(); // reports the loss
        }
        T value;
        try {
            value = new Block(grant.hold).run(work);
        } catch (Throwable thrown) {
            try {
                grant.close();
            } catch (HoldfastException releaseError) {
                if (replaces(releaseError, thrown, grant)) {
                    throw releaseError;
                }
            }
            throw thrown;
        }
        grant.close();
        return value;
    }

    /** Returns whether the release's error is reported in place of the work's. The other is attached as suppressed. */
    static boolean replaces(Throwable releaseError, Throwable workError, Grant grant) {
        if (workError instanceof LockLostException loss && loss.isOf(grant)) {
            return false;
        }
        if (releaseError instanceof LockLostException && !(workError instanceof Error)) {
            releaseError.addSuppressed(workError);
            return true;
        }
        workError.addSuppressed(releaseError);
        return false;
    }

    static <E extends Exception> void lead(Core core, String key, Spec spec, Holdfast.Task<E> work) throws E, InterruptedException {
        Holdfast.Computation<Boolean, E> term = held -> {
            work.run(held);
            return true;
        };
        while (true) {
            Grant grant = campaign(core, key, spec);
            try {
                run(grant, term);
                if (!grant.hold.wasLost()) {
                    return;
                }
            } catch (Exception e) {
                if (!grant.hold.wasLost() || (e instanceof InterruptedException && !grant.hold.reportsLoss())) {
                    throw e;
                }
                // An interrupt from elsewhere may have ended the work just before the loss was found.
                for (Throwable thrown : e.getSuppressed()) {
                    if (thrown instanceof InterruptedException interrupt && !grant.hold.reportsLoss()) {
                        throw interrupt;
                    }
                }
            }
        }
    }

    private static Grant campaign(Core core, String key, Spec spec) throws InterruptedException {
        while (true) {
            try {
                return new Acquire(core, key, spec).runForBlock();
            } catch (NotAcquiredException | ServerException e) {
                if (spec.maxWait != Spec.UNSET || (e instanceof ServerException refusal && refusal.code() != Reply.LIMIT)) {
                    throw e;
                }
                TimeUnit.NANOSECONDS.sleep(Time.jitter(Call.RETRY_PAUSE));
            }
        }
    }
}
