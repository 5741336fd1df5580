package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The earliest and the latest time at which the server can end a lease. */
class LeaseTest {
    @ParameterizedTest
    @CsvSource({"500, false, 100, 520", "500, true, 100, 520", "5, false, 100, 110", "5, true, 25, 110"})
    void extensionInFlightMayOrMayNotArrive(long requested, boolean plain, long until, long latest) {
        Lease lease = new Lease(0, 10, 100, 30, 105);
        lease.onSent(20, requested, plain);
        assertEquals(List.of(until, latest), List.of(lease.until(), lease.latest()));
    }

    /** A node subtracts the time that a commit has taken from the lease in its response. */
    @ParameterizedTest
    @CsvSource({"5", "900"})
    void slowCommitsStillReachTheMaximumHold(long commit) {
        Lease lease = new Lease(0, 0, 60_000, 60_000, 90_000);
        lease.onExtended(lease.renewAt(), lease.length - commit);
        lease.onExtended(lease.renewAt(), lease.length - commit);
        assertEquals(List.of(true, 90_000L), List.of(lease.hasReachedMaxHold(), lease.until()));
    }
}
