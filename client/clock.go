package client

import "time"

// instant is a time on the client's monotonic clock, in nanoseconds since shortly before the client
// was created; 0 means unset.
//
// This is the clock behind time.Since (CLOCK_MONOTONIC on Linux). It stops while the machine is
// suspended, but not while the process is stopped.
type instant int64

type clock struct{ base time.Time }

func newClock() clock {
	return clock{base: time.Now().Add(-time.Second)} // so that now is never 0
}

func (k clock) now() instant                  { return instant(time.Since(k.base)) }
func (k clock) toTime(t instant) time.Time    { return k.base.Add(time.Duration(t)) }
func (k clock) toInstant(t time.Time) instant { return instant(t.Sub(k.base)) }
func (t instant) add(d time.Duration) instant { return t + instant(d) }
func (t instant) sub(u instant) time.Duration { return time.Duration(t - u) }

// fromMillis converts the protocol's milliseconds to a Duration.
func fromMillis(ms uint32) time.Duration { return time.Duration(ms) * time.Millisecond }
