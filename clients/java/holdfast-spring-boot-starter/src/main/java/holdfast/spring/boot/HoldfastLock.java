package holdfast.spring.boot;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Holds a {@link holdfast.FencedLock} during each call of a bean's method. The lock is fair and reentrant, extends its lease and
 * interrupts nothing. {@link CurrentLock#grant} has the fencing token. <b>A call on {@code this} is not locked.</b>
 *
 * <p>It runs outside {@code @Transactional}, and inside {@code @Async}, where it is held until a returned future completes.
 * A call inside an open transaction throws {@code IllegalStateException}, unless the thread already holds the key, the method has the
 * propagation {@code REQUIRES_NEW} or {@code NOT_SUPPORTED}, or Spring's test framework has opened the transaction. One that has ended,
 * as in an {@code AFTER_COMMIT} listener, is suspended for the call, and so is a caller's scope without a transaction.
 *
 * <p>A busy key throws {@link holdfast.NotAcquiredException}, and an outage {@link holdfast.NoActiveException}. An interrupted wait
 * throws {@code InterruptedException} if the method declares it, or else {@code NotAcquiredException} with the interrupt status set.
 * A loss throws {@link holdfast.LockLostException} after the method. Once the loss is known, each commit on the method's thread throws
 * it too, and rolls back, if the transaction manager is a bean. Only fencing stops a commit that has begun before. The method's own
 * exception takes precedence, unless Spring would commit in spite of it. A failed release is only logged.
 *
 * <p>Each attribute may have property placeholders. Durations are Spring Boot's, such as {@code 500ms} or {@code 5s}.
 *
 * <p>It can be a meta-annotation of your own method annotation, whose attributes override these with {@code @AliasFor}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface HoldfastLock {
    /**
     * The key, such as <code>orders/#{#order.id}</code>. Its SpEL parts can use each parameter by its name, or by its position as
     * {@code #p0} or {@code #a0}, and a bean as {@code @name}. The property {@code holdfast.key-prefix} does not apply.
     *
     * <p>A key that does not identify what it locks stops the start, or else fails the call with {@code IllegalArgumentException}:
     * a collection, a map or an array, an object's default {@code toString}, plain text such as <code>orders/{id}</code>, and a null.
     * A null must not reach {@code +} or a method either, so give a default with {@code ?:}.
     */
    String key();

    /** The longest wait for a busy key. With zero, the call does not wait. */
    String maxWait() default "10s";

    /** How long the key stays held after a crash. The default is the server's. */
    String lease() default "";

    /** The longest hold, by default 24 hours. <b>It frees the key without stopping the method.</b> */
    String maxHold() default "";
}
