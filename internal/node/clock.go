package node

import (
	"fmt"
	"time"

	"holdfast/internal/locks"
)

// tokenTick is the resolution of the token clock, which counts from the start of 2026. At 8 tokens
// per tick, tokens stay below 2^53 until the end of 2042.
const tokenTick = 500 * time.Nanosecond

var (
	tokenClockStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	tokenClockEnd   = time.Date(2043, 1, 1, 0, 0, 0, 0, time.UTC)
)

// Clock is a process's monotonic clock, together with the wall time of its zero point. A step of
// the wall clock never affects leases, and affects tokens only once a peer confirms it. Displayed
// times follow it at once.
type Clock struct {
	Zero time.Time         // Zero plus Now must be in the years 2026 to 2042 at startup
	Now  func() locks.Time // monotonic time since Zero

	// Stepped returns how far the wall clock is ahead of Zero plus Now. If it is nil, the result is
	// 0.
	Stepped func() time.Duration

	// Suspended returns how far the boot clock is ahead of the monotonic clock. If it is nil, the
	// result is 0.
	Suspended func() time.Duration

	// BeforeTimers, if not nil, is called without the node's mutex each time that Run wakes. A test
	// blocks in it to freeze the node.
	BeforeTimers func()
}

// SystemClock returns the system's clock, with Now beginning at start. Pass 0, or the time at which
// a previous process's journal is resumed.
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

// checkedClock is a validated Clock with its defaults filled in.
type checkedClock struct {
	Clock
	tokenTicksAtZero uint64
	display          *displayClock
}

// newCheckedClock validates c. If c is nil, it uses the system's clock.
func newCheckedClock(c *Clock) (checkedClock, error) {
	if c == nil {
		c = SystemClock(0)
	}
	start := c.Zero.Add(time.Duration(c.Now()))
	if start.Before(tokenClockStart) || !start.Before(tokenClockEnd) {
		return checkedClock{}, errClockOutOfRange(start)
	}
	// The subtraction cannot overflow a Duration within these bounds. If Zero is before
	// tokenClockStart, the unsigned result wraps around, and wraps back when the current time is
	// added.
	checked := checkedClock{Clock: *c, tokenTicksAtZero: uint64(c.Zero.Round(0).Sub(tokenClockStart) / tokenTick)}
	never := func() time.Duration { return 0 }
	if c.Stepped == nil {
		checked.Stepped = never
	}
	if c.Suspended == nil {
		checked.Suspended = never
	}
	checked.display = &displayClock{zero: c.Zero.Round(0), stepped: checked.Stepped}
	return checked, nil
}

func (c checkedClock) now() locks.Time {
	now := c.Now()
	c.display.follow(now)
	return now
}

// wallTime returns the time to display for t.
func (c checkedClock) wallTime(t locks.Time) time.Time {
	return c.display.historyToWall(c.display.forward.apply(t))
}

// eventTime is wallTime for an event that the node has just decided or received.
func (c checkedClock) eventTime(t locks.Time) time.Time {
	return c.display.historyToWall(c.display.newEventTime(t))
}

// errClockOutOfRange returns New's error for a time outside the range of the token clock.
func errClockOutOfRange(now time.Time) error {
	return fmt.Errorf("the system clock says %s: tokens need a clock between %s and %s; set the clock and start again",
		now.UTC().Format(time.RFC3339), tokenClockStart.Format(time.DateOnly), tokenClockEnd.Format(time.DateOnly))
}
