/** Holdfast as a lock provider for ShedLock 7. Start with {@link holdfast.shedlock.HoldfastLockProvider}. */
@NullMarked
package holdfast.shedlock;

import org.jspecify.annotations.NullMarked;
