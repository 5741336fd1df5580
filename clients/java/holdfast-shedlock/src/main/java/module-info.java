// A lock provider for ShedLock.
@SuppressWarnings({"requires-automatic", "requires-transitive-automatic"})
open module holdfast.shedlock {
    requires transitive holdfast;
    requires transitive net.javacrumbs.shedlock.core;
    requires org.slf4j;
    requires static org.jspecify;

    exports holdfast.shedlock;
}
