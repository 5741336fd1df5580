import java.lang.management.ManagementFactory;
import java.util.concurrent.Callable;

/** Repeats a load until its rate is stable. A rate can also be flat while the JIT compiler is still busy, so that must be idle too. */
final class WarmUp {
    static final double STEP_SECONDS = 2;

    private static final int MAX_STEPS = 60;
    private static final int STABLE_STEPS = 2;
    private static final double TOLERANCE = 0.05;

    private WarmUp() {}

    /** {@code step} runs the load for {@link #STEP_SECONDS} and returns its rate. Returns false if that does not stabilize. */
    static boolean untilStable(Callable<Double> step) throws Exception {
        double reference = 0;
        int stable = 0;
        for (int i = 0; i < MAX_STEPS && stable < STABLE_STEPS; i++) {
            double compiledBefore = compilerSeconds();
            double rate = step.call();
            boolean compilerIdle = compilerSeconds() - compiledBefore < TOLERANCE * STEP_SECONDS;
            if (compilerIdle && Math.abs(rate - reference) < TOLERANCE * reference) {
                stable++;
            } else {
                stable = 0;
                reference = rate;
            }
        }
        return stable == STABLE_STEPS;
    }

    private static double compilerSeconds() {
        return ManagementFactory.getCompilationMXBean().getTotalCompilationTime() / 1e3;
    }
}
