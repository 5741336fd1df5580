package holdfast;

import org.jspecify.annotations.Nullable;

/** A call about a held lock. A hold runs one at a time, so that replies cannot pass each other. */
abstract class HoldCall extends Call<Boolean> {
    final Hold hold;

    HoldCall(Hold hold) {
        super(hold.core);
        this.hold = hold;
    }

    /** A request on another connection would move a bound lock there. */
    @Override
    final @Nullable Connection choose() {
        Connection bound = hold.boundConnection();
        return bound != null ? bound : super.choose();
    }

    @Override
    final boolean isUrgent() {
        return true;
    }

    @Override
    void onFinish(boolean succeeded) {
        hold.onCallFinished(this, succeeded);
    }
}
