package holdfast;

import java.util.List;
import java.util.function.Function;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * Work that runs under a lock on one thread, and that a loss interrupts. No such interrupt outlasts it. The blocks of all clients
 * nest, because they share the thread's interrupt status.
 */
final class Block {
    private static final ThreadLocal<@Nullable Block> INNERMOST = new ThreadLocal<>();

    private final Hold hold;
    private final @Nullable Block outer = INNERMOST.get();
    private final Block outermost = outer == null ? this : outer.outermost;

    // Guarded by the monitor of the outermost block.
    private @Nullable Thread thread; // while the work runs
    private boolean lost;
    private int lossesAtEntry;
    private int losses; // in the outermost block: how many of the running blocks are lost
    private boolean interruptedBefore; // in the outermost block: by someone else, when the first of those was lost

    Block(Hold hold) {
        this.hold = hold;
    }

    /** Whether the calling thread works under a grant that keeps the ticket from being granted. */
    static boolean excludes(Core core, Ticket ticket) {
        for (Block block = INNERMOST.get(); block != null; block = block.outer) {
            if (block.hold.core == core && block.hold.excludes(ticket)) {
                return true;
            }
        }
        return false;
    }

    /** Returns the holds of other clients under which the calling thread works, and that exclude the ticket on their own cluster. */
    static List<Hold> ofOtherClients(Core core, Ticket ticket) {
        List<Hold> holds = List.of();
        for (Block block = INNERMOST.get(); block != null; block = block.outer) {
            if (block.hold.core != core && block.hold.excludes(ticket)) {
                holds = Stream.concat(holds.stream(), Stream.of(block.hold)).toList();
            }
        }
        return holds;
    }

    @SuppressWarnings("unchecked") // a checked exception keeps its class
    <T extends @Nullable Object, E extends Exception> T run(Holdfast.Computation<T, E> work) throws E {
        try {
            enter();
            return work.call(hold.grant);
        } catch (Exception e) {
            throw (E) HoldfastException.ofWork(e, hold);
        } finally {
            exit();
        }
    }

    /** Only keeps the work from waiting for its own lock. */
    <T> T runWithoutInterrupt(Function<Grant, T> work) {
        try {
            INNERMOST.set(this);
            return work.apply(hold.grant);
        } finally {
            INNERMOST.set(outer);
        }
    }

    private void enter() {
        synchronized (outermost) {
            thread = Thread.currentThread();
            lossesAtEntry = outermost.losses;
        }
        INNERMOST.set(this);
        WorkerPool.Job job = hold.core.workers.blocking.prepare(this::interrupt); // which blocks if it has to close a channel
        hold.ending.onLoss(() -> {
            if (!job.submit()) {
                interrupt();
            }
        });
    }

    private void interrupt() {
        synchronized (outermost) {
            if (thread == null || lost) {
                return;
            }
            lost = true;
            if (outermost.losses == 0) {
                outermost.interruptedBefore = thread.isInterrupted();
            }
            outermost.losses++;
            try {
                thread.interrupt();
            } catch (OutOfMemoryError _) {
                // It could not close the thread's channel. The hold's other listeners must still run.
            }
        }
    }

    private void exit() {
        synchronized (outermost) {
            thread = null;
            boolean owed = outermost.losses > lossesAtEntry; // the work may have consumed the interrupt of an outer loss
            if (lost) {
                Thread.interrupted();
                outermost.losses--;
                owed = outermost.losses > 0 || outermost.interruptedBefore;
            }
            if (owed) {
                Thread.currentThread().interrupt();
            }
        }
        INNERMOST.set(outer);
    }
}
