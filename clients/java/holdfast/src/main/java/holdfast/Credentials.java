package holdfast;

import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** What one connection authenticates with: the hello, which has the auth token, and the TLS context if TLS is on. */
record Credentials(Frame hello, @Nullable SSLContext tls) {}
