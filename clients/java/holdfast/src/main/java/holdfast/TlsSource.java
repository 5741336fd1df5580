package holdfast;

import java.util.function.Consumer;
import javax.net.ssl.SSLContext;

/** Provides the TLS context for the next connection. It may block, and is called by one thread at a time. */
interface TlsSource {
    SSLContext context(Consumer<String> warn);
}
