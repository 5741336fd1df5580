package holdfast;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * A future for the program. Unlike a plain one, its {@code get} and {@code join} run no other task on the waiting thread, because
 * they do that only if the default executor is a ForkJoinPool.
 */
final class ExposedFuture<T extends @Nullable Object> extends CompletableFuture<T> {
    @Override
    @SuppressWarnings("UnnecessaryMethodReference") // it hides the pool
    public Executor defaultExecutor() {
        return super.defaultExecutor()::execute;
    }

    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
        return new ExposedFuture<>();
    }
}
