package child

import (
	"time"

	"golang.org/x/sys/unix"
)

// instant is a reading of CLOCK_MONOTONIC, which all processes share; 0 = never.
// An encoded time.Time would follow the wall clock, and a duration would grow by
// the time that it spends in transit. Both conversions err towards an earlier time.
type instant time.Duration

func monotonicNow() instant {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // the Go runtime depends on this clock too
	return instant(now.Nano())
}

func instantOf(t time.Time) instant {
	if t.IsZero() {
		return 0
	}
	now := monotonicNow()
	return max(now+instant(time.Until(t)), 1)
}

func (i instant) time() time.Time {
	if i == 0 {
		return time.Time{}
	}
	now := time.Now()
	return now.Add(time.Duration(i - monotonicNow()))
}

// sharedDeadline is a Deadline on its way to the guardian.
type sharedDeadline struct{ Term, Kill instant }

func share(d Deadline) sharedDeadline { return sharedDeadline{instantOf(d.Term), instantOf(d.Kill)} }

func (d sharedDeadline) local() Deadline { return Deadline{Term: d.Term.time(), Kill: d.Kill.time()} }
