package client

import (
	"sync/atomic"
	"time"
)

// instant is a time on the client's monotonic clock, in nanoseconds since shortly before the client
// was created; 0 means unset.
//
// This is the clock behind time.Since (CLOCK_MONOTONIC on Linux). It stops while the machine is
// suspended, but not while the process is stopped.
type instant int64

// minClockStep is the smallest change of the system clock that toTime follows.
const minClockStep = time.Second

type clock struct {
	base      time.Time
	datedBase *atomic.Pointer[time.Time] // the monotonic reading of base, with its wall time by the current system clock
}

func newClock() clock {
	base := time.Now().Add(-time.Second) // so that now is never 0
	k := clock{base: base, datedBase: new(atomic.Pointer[time.Time])}
	k.datedBase.Store(&base)
	return k
}

// toTime returns t with a wall time that is right even after a suspend. Between two steps of the
// system clock, its results for one instant are ==.
func (k clock) toTime(t instant) time.Time {
	dated, now := k.datedBase.Load(), time.Now()
	current := now.Add(k.base.Sub(now))
	if current.Round(0).Sub(*dated).Abs() >= minClockStep {
		k.datedBase.CompareAndSwap(dated, new(current))
	}
	return k.datedBase.Load().Add(time.Duration(t))
}

func (k clock) now() instant                  { return instant(time.Since(k.base)) }
func (k clock) toInstant(t time.Time) instant { return instant(t.Sub(k.base)) }
func (t instant) add(d time.Duration) instant { return t + instant(d) }
func (t instant) sub(u instant) time.Duration { return time.Duration(t - u) }

// fromMillis converts the protocol's milliseconds to a Duration.
func fromMillis(ms uint32) time.Duration { return time.Duration(ms) * time.Millisecond }
