package holdfast.spring.boot;

import holdfast.Holdfast;
import java.util.List;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;

/** Warns of the client's properties in an application that builds its own client. */
record IgnoredProperties(ConfigurableApplicationContext context) implements SmartInitializingSingleton {
    /** Not {@code key-prefix}, which applies to the adapters of any client. */
    private static final List<String> OF_THE_CLIENT = List.of("addresses", "auth-token", "auth-token-file", "owner", "reconnect", "release-retry",
            "ping-interval", "ping-timeout", "patient", "configured-addresses-only", "ssl.enabled", "ssl.bundle", "ssl.server-name");

    @Override
    public void afterSingletonsInstantiated() {
        if (isLeftToAParent()) {
            return;
        }
        List<String> ignored = OF_THE_CLIENT.stream().map(name -> HoldfastProperties.PREFIX + "." + name)
                .filter(name -> PropertyBinder.isSet(context.getEnvironment(), name)).toList();
        if (!ignored.isEmpty()) {
            LogFactory.getLog(IgnoredProperties.class).warn("the application has its own Holdfast bean, so these properties have no effect "
                    + "unless the application reads them itself: " + String.join(", ", ignored));
        }
    }

    /** The starter of a parent context has either built the client that this context inherits, or given the warning. */
    private boolean isLeftToAParent() {
        ApplicationContext parent = context.getParent();
        return parent != null && context.getBeanNamesForType(Holdfast.class, true, false).length == 0
                && BeanFactoryUtils.beanNamesForTypeIncludingAncestors(parent, HoldfastAutoConfiguration.class, true, false).length > 0;
    }
}
