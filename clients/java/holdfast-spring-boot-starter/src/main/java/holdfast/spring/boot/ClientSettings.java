package holdfast.spring.boot;

import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.ssl.NoSuchSslBundleException;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.util.StringUtils;

/** Passes the properties and the environment variables to a builder. */
final class ClientSettings {
    private ClientSettings() {}

    static HoldfastBuilder builder(ConfigurableEnvironment environment, ObjectProvider<SslBundles> bundles) {
        HoldfastProperties properties = PropertyBinder.bind(environment);
        if (StringUtils.hasLength(properties.authToken()) && StringUtils.hasLength(properties.authTokenFile())) {
            throw new IllegalArgumentException("holdfast.auth-token and holdfast.auth-token-file: both are set; unset one");
        }
        Map<String, String> variables = new HashMap<>();
        environment.getSystemEnvironment().forEach((name, value) -> variables.put(name, value.toString()));
        HoldfastBuilder builder = Holdfast.builder().fromEnv(variables);
        builder.settingNames("holdfast.addresses", "holdfast.ssl.enabled");
        apply("addresses", properties.addresses(), builder::addresses);
        apply("auth-token", properties.authToken(), token -> builder.authToken(token.strip()));
        apply("auth-token-file", properties.authTokenFile(), file -> builder.authTokenFile(Path.of(file)));
        apply("owner", properties.owner(), builder::owner);
        apply("reconnect", properties.reconnect(), builder::reconnect);
        apply("release-retry", properties.releaseRetry(), builder::releaseRetry);
        apply("ping-*", properties.pingInterval(), interval -> builder.ping(interval, properties.pingTimeout()));
        builder.patient(properties.patient());
        builder.configuredAddressesOnly(properties.configuredAddressesOnly());
        HoldfastProperties.Ssl ssl = properties.ssl();
        apply("ssl.enabled", ssl.enabled(), builder::tls);
        if (!Boolean.FALSE.equals(ssl.enabled())) {
            apply("ssl.server-name", ssl.serverName(), builder::tlsServerName);
            apply("ssl.bundle", ssl.bundle(), name -> builder.tlsContextSupplier(follow(bundles.getObject(), name)));
        }
        return builder;
    }

    /** Applies a property that is set, and names it in an error. */
    private static <T> void apply(String name, @Nullable T value, Consumer<T> setter) {
        if (value == null || "".equals(value)) {
            return;
        }
        try {
            setter.accept(value);
        } catch (IllegalArgumentException | NoSuchSslBundleException e) {
            throw new IllegalArgumentException("holdfast." + name + " is invalid: " + e.getMessage(), e);
        }
    }

    /** Returns a supplier of the context of the bundle's latest usable version. */
    static Supplier<SSLContext> follow(SslBundles bundles, String name) {
        SslBundle bundle = bundles.getBundle(name);
        if (bundle.getOptions().isSpecified()) {
            throw new IllegalArgumentException("the client cannot apply a bundle's options (ciphers and enabled-protocols)");
        }
        AtomicReference<SSLContext> context = new AtomicReference<>(bundle.createSslContext());
        bundles.addBundleUpdateHandler(name, renewed -> {
            if (BundleKeys.match(renewed)) {
                context.set(renewed.createSslContext());
            } else { // a renewal replaces one file after another
                LogFactory.getLog(ClientSettings.class).warn("the previous version of the SSL bundle " + name
                        + " stays in use: its key does not belong to its certificate");
            }
        });
        return context::get;
    }
}
