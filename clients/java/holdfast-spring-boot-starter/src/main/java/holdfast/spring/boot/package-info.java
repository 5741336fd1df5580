/** Configures the client, its adapters, a health indicator and metrics in a Spring Boot application. */
@NullMarked
package holdfast.spring.boot;

import org.jspecify.annotations.NullMarked;
