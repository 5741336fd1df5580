package holdfast;

import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** What one connection authenticates with: the hello, which has the auth token, and the TLS context if it uses TLS. */
record Credentials(Frame hello, boolean hasToken, @Nullable SSLContext tls) {}
