/**
 * A client of the Holdfast lock server. Start with {@link holdfast.Holdfast}.
 *
 * <p>Failures are unchecked {@link holdfast.HoldfastException}s. A bad argument throws {@link IllegalArgumentException} or
 * {@link NullPointerException} at once, also from a method that returns a future.
 */
@NullMarked
package holdfast;

import org.jspecify.annotations.NullMarked;
