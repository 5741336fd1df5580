package holdfast;

import static holdfast.Time.FOREVER;
import static holdfast.Time.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;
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

    @ParameterizedTest
    @CsvSource({"6, 6, 5", "30, 30, 25", "600, 600, 595", "30, 6, 5", "6, 600, 599"})
    void extendedLockIsLostASixthOfItsLeaseEarly(long length, long remaining, long notice) {
        Lease lease = new Lease(0, 0, remaining * SECOND, length * SECOND, FOREVER);
        assertEquals(List.of(notice * SECOND, remaining * SECOND), List.of(lease.lostAt(true), lease.lostAt(false)));
    }

    @Test
    void shorteningCountsWithItsOwnMarginOnceItIsSent() {
        Lease lease = new Lease(0, 0, 600, 600, FOREVER);
        lease.onSent(100, 60, true);
        assertEquals(List.of(120L, 150L, 160L), times(lease));
        lease.onPlainUnanswered(60);
        lease.onExtended(120, 600);
        assertEquals(List.of(140L, 170L, 180L), times(lease));
    }

    @Test
    void longExtensionIsRenewedBeforeItsNotice() {
        Lease lease = new Lease(0, 0, 60, 60, FOREVER);
        lease.onExtended(0, 6000);
        assertEquals(List.of(5960L, 5990L, 6000L), times(lease));
    }

    @ParameterizedTest
    @CsvSource({"65, 65, MAX_HOLD", "70, 70, MAX_HOLD", "75, 70, EXPIRED", "500, 70, EXPIRED"})
    void lockIsLostAtItsMaximumHoldOrItsNotice(long maxUntil, long lostAt, LossReason reason) {
        Lease lease = new Lease(0, 0, 60, 60, maxUntil);
        lease.onExtended(20, 60);
        assertEquals(List.of(40L, lostAt, 80L), times(lease));
        assertEquals(reason, lease.reasonAt(lostAt));
        assertEquals(Math.min(maxUntil, 80) - 30, lease.remaining(30));
    }

    private static List<Long> times(Lease lease) {
        return List.of(lease.renewAt(), lease.lostAt(true), lease.until());
    }

    /** A node subtracts the time that a commit has taken from the lease in its response. */
    @ParameterizedTest
    @CsvSource({"5", "900"})
    void slowCommitsStillReachTheMaximumHold(long commit) {
        Lease lease = new Lease(0, 0, 60_000, 60_000, 90_000);
        while (lease.renewAt() < lease.lostAt(true)) {
            lease.onExtended(lease.renewAt(), lease.length - commit);
        }
        assertEquals(90_000L, lease.lostAt(true));
    }
}
