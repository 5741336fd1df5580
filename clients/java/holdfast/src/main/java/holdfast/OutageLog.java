package holdfast;

import static holdfast.Time.SECOND;

/** Logs once per outage that calls wait for an active node, because a call that never gives up has no error to tell of it. */
final class OutageLog {
    private static final long RECOVERY = SECOND; // so that a node in a crash loop makes one outage

    private final Core core;
    private boolean logged;
    private long troubledAt;

    OutageLog(Core core) {
        this.core = core;
    }

    /** The call would have failed by now, if it were not patient. */
    void onOverdue(Call<?> call) {
        troubledAt = core.loop.running();
        if (!logged) {
            core.events.warn(call.noActive().getMessage() + "; still waiting");
            logged = true;
        }
    }

    void tick(boolean healthy) {
        long now = core.loop.running();
        if (!healthy) {
            troubledAt = now;
        } else if (now - troubledAt >= RECOVERY) {
            logged = false;
        }
    }
}
