package kotlin.coroutines;

/** Stands in for the parameter that Kotlin's compiler adds to a suspend function. */
public interface Continuation<T> {}
