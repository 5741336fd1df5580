// A JUnit extension that gives a test a real Holdfast server.
open module holdfast.junit {
    requires transitive holdfast;
    requires transitive org.junit.jupiter.api;
    requires static org.jspecify;

    exports holdfast.junit;
}
