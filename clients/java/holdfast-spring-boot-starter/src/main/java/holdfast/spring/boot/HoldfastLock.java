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
 *
 * <p>A busy key throws {@link holdfast.NotAcquiredException}, and an outage {@link holdfast.NoActiveException}. An interrupted wait
 * throws {@code InterruptedException} if the method declares it, or else {@code NotAcquiredException} with the interrupt status set.
 * A loss throws {@link holdfast.LockLostException} after the method, whose transaction may have committed: only fencing prevents
 * that. The method's own exception takes precedence, and a failed release is only logged.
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
     * {@code #p0} or {@code #a0}, and a bean as {@code @name}. A part that is null or has no {@code toString} of its own, such as an
     * array, fails the call with {@code IllegalArgumentException}. An unknown parameter or bean that would fail every call stops
     * the start. A collection is one key. The property {@code holdfast.key-prefix} does not apply.
     *
     * <p>A null must not reach {@code +} or a method either, so give a default with {@code ?:}. A part may be evaluated more than once.
     */
    String key();

    /** The longest wait for a busy key. With zero, the call does not wait. */
    String maxWait() default "10s";

    /** How long the key stays held after a crash. The default is the server's. */
    String lease() default "";

    /** The longest hold, by default 24 hours. <b>It frees the key without stopping the method.</b> */
    String maxHold() default "";
}
