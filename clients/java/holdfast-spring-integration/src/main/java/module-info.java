// A lock registry for Spring Integration.
@SuppressWarnings({"requires-automatic", "requires-transitive-automatic"})
open module holdfast.spring.integration {
    requires transitive holdfast;
    requires transitive spring.integration.core;
    requires static org.jspecify;

    exports holdfast.spring.integration;
}
