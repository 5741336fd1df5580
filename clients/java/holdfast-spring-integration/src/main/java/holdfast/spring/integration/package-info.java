/** Holdfast as a lock registry for Spring Integration 7. Start with {@link holdfast.spring.integration.HoldfastLockRegistry}. */
@NullMarked
package holdfast.spring.integration;

import org.jspecify.annotations.NullMarked;
