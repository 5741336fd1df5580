package holdfast.spring.boot;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.StreamSupport;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.PropertySource;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * Reads the properties. Spring's own binding would take {@code HOLDFAST_AUTH_TOKEN} for {@code holdfast.auth-token}, so that the
 * fallback would override the property, and it would log the value of a misspelled secret.
 */
final class PropertyBinder {
    private static final ConfigurationPropertyName ROOT = ConfigurationPropertyName.of(HoldfastProperties.PREFIX); // as in $HOLDFAST
    private static final Map<ConfigurationPropertyName, String> FALLBACKS = Map.of(
            ConfigurationPropertyName.of("holdfast.auth-token"), "HOLDFAST_AUTH_TOKEN",
            ConfigurationPropertyName.of("holdfast.auth-token-file"), "HOLDFAST_AUTH_TOKEN_FILE");

    private PropertyBinder() {}

    /** Refuses unknown properties: with misspelled addresses, each instance would take its locks on its own machine. */
    static HoldfastProperties bind(ConfigurableEnvironment environment) {
        Binder binder = new Binder(withoutFallbacks(environment), new PropertySourcesPlaceholdersResolver(environment));
        BindHandler strict = new NoUnboundElementsBindHandler(BindHandler.DEFAULT, source -> !isVariables(source));
        try {
            return binder.bindOrCreate(HoldfastProperties.PREFIX, Bindable.of(HoldfastProperties.class), strict);
        } catch (BindException e) {
            if (e.getCause() instanceof UnboundConfigurationPropertiesException unbound) {
                List<String> names = unbound.getUnboundProperties().stream().map(property -> property.getName().toString()).toList();
                throw new IllegalArgumentException(String.join(", ", names) + ": unknown property, or an empty value");
            }
            throw e;
        }
    }

    /** Ignores the other properties, because an application with its own client may define some itself. */
    static String keyPrefix(ConfigurableEnvironment environment) {
        return environment.getProperty("holdfast.key-prefix", "");
    }

    /** Returns whether the user has set a property, or an element of it. It does not read the value, which may be invalid. */
    static boolean isSet(ConfigurableEnvironment environment, String property) {
        ConfigurationPropertyName name = ConfigurationPropertyName.of(property);
        ConfigurationPropertyName firstElement = name.append("[0]");
        return withoutFallbacks(environment).stream().filter(source -> !isOfTheTestServer(source))
                .anyMatch(source -> source.getConfigurationProperty(name) != null || source.getConfigurationProperty(firstElement) != null);
    }

    private static List<ConfigurationPropertySource> withoutFallbacks(ConfigurableEnvironment environment) {
        Set<String> variables = environment.getSystemEnvironment().keySet();
        return StreamSupport.stream(ConfigurationPropertySources.get(environment).spliterator(), false)
                .map(source -> isVariables(source) ? source.filter(name -> !name.equals(ROOT) && !isFallback(name, variables)) : source).toList();
    }

    private static boolean isFallback(ConfigurationPropertyName name, Set<String> variables) {
        String variable = FALLBACKS.get(name);
        return variable != null && variables.contains(variable);
    }

    /** The name is that in HoldfastTestConfiguration, on which the starter does not depend. */
    private static boolean isOfTheTestServer(ConfigurationPropertySource source) {
        return source.getUnderlyingSource() instanceof PropertySource<?> properties && properties.getName().equals("holdfastTestServer");
    }

    private static boolean isVariables(ConfigurationPropertySource source) {
        return source.getUnderlyingSource() instanceof SystemEnvironmentPropertySource;
    }
}
