// The client of the Holdfast lock server. It is open, so that serializers can read its records.
open module holdfast {
    requires static java.logging;
    requires static org.jspecify;

    exports holdfast;
}
