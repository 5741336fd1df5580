/**
 * A real Holdfast server for tests with JUnit 5 and 6. Start with {@link holdfast.junit.HoldfastExtension}, or for Spring Boot with
 * {@link holdfast.junit.HoldfastTestConfiguration}.
 */
@NullMarked
package holdfast.junit;

import org.jspecify.annotations.NullMarked;
