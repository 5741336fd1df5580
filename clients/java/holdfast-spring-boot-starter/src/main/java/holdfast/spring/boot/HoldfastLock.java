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
 * The section on transactions below has the details.
 *
 * <p>A busy key throws {@link holdfast.NotAcquiredException}, and an outage {@link holdfast.NoActiveException}. An interrupted wait
 * throws {@code InterruptedException} if the method declares it, or else {@code NotAcquiredException} with the interrupt status set.
 * A loss throws {@link RolledBackCallException} if the call has committed nothing, and otherwise {@link UnprotectedCallException};
 * see the section on lost locks below.
 * A failed release is only logged. A refusal, as for a limit or the auth token, throws {@link holdfast.ServerException} before the method.
 *
 * <p>Each attribute may have property placeholders. Durations are Spring Boot's, such as {@code 500ms} or {@code 5s}, and in
 * milliseconds without a unit.
 *
 * <p>It can be a meta-annotation of your own method annotation, whose attributes override these with {@code @AliasFor}.
 * Yours needs {@code @Retention(RUNTIME)}.
 *
 * <p>A stream or a streaming response that the method returns is read after the release. A {@code @Cacheable} method takes the lock
 * on a cache hit too; to avoid that, cache in a bean that calls the locked method.
 *
 * <h2>Checks at the start</h2>
 *
 * <p>The application does not start if:
 *
 * <ul>
 *   <li>an attribute is invalid, or the {@linkplain #key key} is refused;
 *   <li>the method is private, static, final or a callback such as {@code @PostConstruct};
 *   <li>it returns before its work ends: a reactive type, a {@code suspend} function, or a future without {@code @Async};
 *   <li>a web application with JPA leaves {@code spring.jpa.open-in-view} unset. If that is {@code true}, or you have an open-in-view
 *       filter of your own, a request must not read an entity before it calls a locked method that changes it.
 * </ul>
 *
 * <h2>Lost locks</h2>
 *
 * <p>Once a loss is known, each commit on the method's thread throws and rolls back, if the transaction manager is a bean or belongs to
 * a {@code TransactionTemplate} bean. Only fencing stops a commit that has begun before.
 *
 * <p>The call throws {@link RolledBackCallException} if such a transaction was rolled back after the loss, and none has committed during
 * the call. Read-only transactions do not count. A call that would reenter a lost lock throws it too, without running.
 * Every other loss throws {@link UnprotectedCallException}: after a commit, in a method without a transaction, and in one that has
 * joined its caller's, which is still open. If either exception leaves an enclosing locked method, it is replaced where necessary, so
 * that it holds for that whole call. A caller without the annotation gets no such help, so retry only the locked call itself.
 *
 * <p>The method's own exception takes precedence, unless Spring would commit in spite of it. It can be one of Holdfast's, such as
 * {@link holdfast.LockLostException}, if the method takes another lock with the client.
 *
 * <h2>Transactions</h2>
 *
 * <p>An open transaction of any manager fails the call. With several managers, {@code REQUIRES_NEW} and {@code NOT_SUPPORTED} suspend
 * only the transaction of the method's own manager. Use {@code NOT_SUPPORTED} for a method that uses no database.
 *
 * <p>After a commit or rollback, the method runs outside the ended transaction, so its database work needs a second connection. If
 * another manager's transaction is still open, the call throws, and Spring only logs a listener's exception.
 *
 * <p>If a {@code SUPPORTS} or {@code NOT_SUPPORTED} caller without a transaction has used JPA or another session, the method runs
 * outside that scope, with a second connection. It then needs its own {@code @Transactional} for lazy loading, and the entities that it
 * returns are detached. Otherwise a method without a transaction shares the scope, so give it {@code @Transactional} if auto-commit is
 * off or it writes to a transaction-aware cache.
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
     * A collection is also refused as an operand of {@code +} and as an argument of String's {@code formatted}, {@code format},
     * {@code concat}, {@code valueOf} and {@code replace} methods, and a default {@code toString} also inside a record. An unknown
     * parameter, property or bean fails the call.
     *
     * <p>If such a key is meant, write <code>orders/#{'{id}'}</code> or <code>#{#ids.toString()}</code>. Use {@code hashCode()} only
     * if the class computes it from its value, because the default hash excludes no call on another instance. Old and new instances
     * do not exclude each other while you deploy a corrected key.
     *
     * <p>The key is evaluated once for each call. An argument's value stays text, and an {@code Optional} stands for its content.
     */
    String key();

    /** The longest wait for a busy key. With zero, the call does not wait. */
    String maxWait() default "10s";

    /** How long the key stays held after a crash. The default is the server's. */
    String lease() default "";

    /**
     * The longest hold. There is no limit by default, so a method that hangs keeps its key. At the limit the lock counts as lost, and the
     * key is freed when the method returns or the lease ends. <b>It does not stop the method.</b>
     */
    String maxHold() default "";
}
