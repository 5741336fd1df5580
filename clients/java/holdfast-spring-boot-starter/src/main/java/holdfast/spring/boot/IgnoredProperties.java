package holdfast.spring.boot;

import java.util.List;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.env.ConfigurableEnvironment;

/** Warns of the client's properties in an application that builds its own client. */
final class IgnoredProperties implements SmartInitializingSingleton {
    /** Not {@code key-prefix}, which applies to the adapters of any client. */
    private static final List<String> OF_THE_CLIENT = List.of("addresses", "auth-token", "auth-token-file", "owner", "reconnect", "release-retry",
            "ping-interval", "ping-timeout", "patient", "configured-addresses-only", "ssl.enabled", "ssl.bundle", "ssl.server-name");

    private final ConfigurableEnvironment environment;

    IgnoredProperties(ConfigurableEnvironment environment) {
        this.environment = environment;
    }

    @Override
    public void afterSingletonsInstantiated() {
        List<String> ignored = OF_THE_CLIENT.stream().map(name -> HoldfastProperties.PREFIX + "." + name)
                .filter(name -> PropertyBinder.isSet(environment, name)).toList();
        if (!ignored.isEmpty()) {
            LogFactory.getLog(IgnoredProperties.class)
                    .warn("the application has its own Holdfast bean, so the starter ignores " + String.join(", ", ignored));
        }
    }
}
