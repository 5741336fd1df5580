package node

import (
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/locks"
)

// The token clock counts half-microseconds since the start of 2026. Until the
// end of 2042 its tokens (8 to the tick) stay below 2^53.
const tokenTick = 500 * time.Nanosecond

var (
	tokenEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	tokenEnd   = time.Date(2043, 1, 1, 0, 0, 0, 0, time.UTC)
)

// Clock is a process's monotonic clock, and what the wall clock would have said
// when it was at zero. A step of the wall clock moves neither leases nor, until a
// peer confirms it, tokens.
type Clock struct {
	Zero time.Time         // such that the start is from the start of 2026 to the end of 2042
	Now  func() locks.Time // since Zero

	// Stepped returns how far the wall clock is ahead of Zero plus Now. nil = never.
	Stepped func() time.Duration

	// Suspended returns how far the boot clock is ahead of the monotonic one. nil = never.
	Suspended func() time.Duration
}

// SystemClock returns the system's, which begins at start: 0, or where an
// earlier process's has come to whose journal is gone on with.
func SystemClock(start locks.Time) *Clock {
	now := time.Now()
	return &Clock{
		Zero: now.Add(-time.Duration(start)),
		Now:  func() locks.Time { return start.Add(time.Since(now)) },
		Stepped: func() time.Duration {
			t := time.Now()
			return t.Round(0).Sub(now) - t.Sub(now)
		},
		Suspended: systemSuspended,
	}
}

// clock is a Clock that was judged.
type clock struct {
	Clock
	tokensAtZero uint64
	adopted      *atomic.Int64 // the part of Stepped that wall includes
}

// newClock takes the given clock, or the system's.
func newClock(c *Clock) (clock, error) {
	if c == nil {
		c = SystemClock(0)
	}
	start := c.Zero.Add(time.Duration(c.Now()))
	if start.Before(tokenEpoch) || !start.Before(tokenEnd) {
		return clock{}, errClock(start)
	}
	// Not by Sub: a Duration from the wall clock is exact here, and spans of
	// centuries do not occur between these bounds. Zero may lie before the token
	// clock's: the difference wraps around, and back again when the time is added.
	checked := clock{*c, uint64(c.Zero.Round(0).Sub(tokenEpoch) / tokenTick), new(atomic.Int64)}
	never := func() time.Duration { return 0 }
	if c.Stepped == nil {
		checked.Stepped = never
	}
	if c.Suspended == nil {
		checked.Suspended = never
	}
	return checked, nil
}

func (c clock) now() locks.Time { return c.Now() }

func (c clock) wall(t locks.Time) time.Time {
	return c.Zero.Round(0).Add(time.Duration(t) + time.Duration(c.adopted.Load()))
}

// errClock is what New answers outside the years of the token clock.
func errClock(now time.Time) error {
	return fmt.Errorf("the system clock says %s: tokens need a clock between %s and %s; set the clock and start again",
		now.UTC().Format(time.RFC3339), tokenEpoch.Format(time.DateOnly), tokenEnd.Format(time.DateOnly))
}
