// A JUnit extension that gives a test a real Holdfast server.
@SuppressWarnings("requires-automatic")
open module holdfast.junit {
    requires transitive holdfast;
    requires transitive org.junit.jupiter.api;
    requires static org.jspecify;
    requires static spring.beans;
    requires static spring.boot.autoconfigure;
    requires static spring.context;
    requires static spring.core;

    exports holdfast.junit;
}
