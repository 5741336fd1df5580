package holdfast.spring.boot;

import org.springframework.boot.context.properties.bind.BindableRuntimeHintsRegistrar;

/** Lets a native image bind the properties. Boot registers the hints only for properties that are beans. */
final class PropertyHints extends BindableRuntimeHintsRegistrar {
    PropertyHints() {
        super(HoldfastProperties.class);
    }
}
