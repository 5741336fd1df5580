//go:build unix

package child

import (
	"time"

	"golang.org/x/sys/unix"
)

// monotonicTime is a reading of CLOCK_MONOTONIC, which all processes share; 0 means never. An
// encoded time.Time would follow the wall clock, and a duration would grow by its time in transit.
// Both conversions err towards an earlier time.
type monotonicTime time.Duration

func monotonicNow() monotonicTime {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // cannot fail: every Unix has this clock
	return monotonicTime(now.Nano())
}

func toMonotonic(t time.Time) monotonicTime {
	if t.IsZero() {
		return 0
	}
	now := monotonicNow()
	return max(now+monotonicTime(time.Until(t)), 1)
}

func (m monotonicTime) toTime() time.Time {
	if m == 0 {
		return time.Time{}
	}
	now := time.Now()
	return now.Add(time.Duration(m - monotonicNow()))
}

// monotonicDeadline is the form in which a Deadline is sent to the guardian.
type monotonicDeadline struct{ Term, Kill monotonicTime }

func toMonotonicDeadline(d Deadline) monotonicDeadline {
	return monotonicDeadline{toMonotonic(d.Term), toMonotonic(d.Kill)}
}

func (d monotonicDeadline) toDeadline() Deadline {
	return Deadline{Term: d.Term.toTime(), Kill: d.Kill.toTime()}
}
