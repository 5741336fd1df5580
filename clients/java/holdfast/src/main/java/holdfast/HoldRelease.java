package holdfast;

import org.jspecify.annotations.Nullable;

/** A release that the program has asked for. If it fails, it continues in the background, and the program may repeat it. */
final class HoldRelease extends Release {
    private final Hold hold;
    private final long delay; // that the program has asked for
    private long keptFor; // the delay from which the deadline stems
    private long cap; // the shortest extension that may arrive after the request in flight
    private boolean confirmed; // a node has set the deadline, though an earlier request may still shorten it
    private @Nullable Release continuation;

    HoldRelease(Hold hold, long delay, long keepUntil) {
        super(hold.core, hold.ticket, hold.token, keepUntil);
        this.hold = hold;
        this.delay = delay;
        keptFor = delay;
    }

    /** Prepares the hold's first release, before its calls are stopped. */
    void prepare(@Nullable Request extension) {
        cap = hold.lease.cap();
        if (extension != null) {
            follow(extension);
        }
    }

    /** Takes the place of a release that has failed. The {@code close} after a {@code releaseAfter} keeps that deadline. */
    void replace(HoldRelease failed) {
        uncertain = failed.uncertain;
        Release pending = failed.continuation;
        if (pending != null) {
            pending.cancel();
            uncertain |= pending.uncertain;
        }
        if (uncertain) {
            hold.lease.onPlainUnanswered(failed.keptFor);
        }
        cap = hold.lease.cap();
        uncertain |= pending != null && pending.hasSucceeded();
        if ((pending != null || failed.confirmed) && delay == 0) {
            confirmed = failed.confirmed;
            keepUntil = failed.keepUntil;
            keptFor = failed.keptFor;
        }
    }

    @Override
    void retry(Request failed, boolean withPause) {
        cap = hold.lease.cap(); // it no longer follows the extension that was in flight
        super.retry(failed, withPause);
    }

    @Override
    void onConfirmed(Request answered) {
        if (delay > 0 && answered.sent() + cap < keepUntil) {
            confirmed = true;
            fail(new ReleaseFailedException(name() + ": an earlier request got no response, and may still free the key too soon"));
        } else {
            super.onConfirmed(answered);
        }
    }

    @Override
    void fail(HoldfastException error) {
        if (error instanceof LockLostException) {
            hold.releaseDenied = true;
        }
        super.fail(error.ofRelease(hold));
    }

    @Override
    void onFinish(boolean succeeded) {
        super.onFinish(succeeded);
        HoldfastException error = failure;
        if (error == null) {
            return;
        }
        String message = String.valueOf(error.getMessage());
        core.events.warn(message);
        core.events.observe(Event.Kind.RELEASE_FAILED, hold.ticket.key, 0, message);
        if (hold.ticket.generated && isTemporary(error)) {
            continuation = whileLeased(hold, keepUntil, 0);
        }
        if (error.isReleaseFailure()) {
            hold.releases.allowRepeat();
        }
    }

    private static boolean isTemporary(HoldfastException error) {
        return error instanceof NoActiveException || error instanceof UnauthorizedException
                || (error instanceof ServerException refusal && refusal.code() == Reply.LIMIT);
    }
}
