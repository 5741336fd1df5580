/** A real Holdfast server for tests with JUnit 5 and 6. Start with {@link holdfast.junit.HoldfastExtension}. */
@NullMarked
package holdfast.junit;

import org.jspecify.annotations.NullMarked;
