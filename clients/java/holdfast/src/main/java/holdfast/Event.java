package holdfast;

import java.time.Duration;

/**
 * Something that an {@linkplain HoldfastBuilder#observer observer} can count or time.
 *
 * @param kind what has happened
 * @param subject the key, or the node's address
 * @param duration see each kind
 * @param detail see each kind; otherwise empty
 */
public record Event(Kind kind, String subject, Duration duration, String detail) {
    /** The kinds of event. Later releases may add some. */
    public enum Kind {
        /** A connection is open. The detail is the node's name. */
        CONNECTED,
        /** A connection has failed, after being open for the duration. The detail is the cause. */
        DISCONNECTED,
        /** A key was granted, after a wait of the duration. */
        ACQUIRED,
        /** An acquire has failed or was cancelled, after the duration. */
        NOT_ACQUIRED,
        /** A release has begun, after the lock was held for the duration. */
        RELEASED,
        /** A lock was lost, after being held for the duration. The detail is the name of the {@link LossReason}. */
        LOST,
        /** A release that the program asked for has failed. The detail is the cause. */
        RELEASE_FAILED
    }
}
