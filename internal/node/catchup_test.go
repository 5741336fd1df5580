package node

import (
	"testing"
	"time"

	"holdfast/internal/locks"
)

// A Raft standby that slept alone gets the entries that it missed with their ages, so their monotonic
// times lie before its sleep.
func TestEventsMissedDuringASleepKeepTheirTime(t *testing.T) {
	const sleep = 2 * time.Hour
	var stepped time.Duration
	d := &displayClock{zero: tokenClockStart, stepped: func() time.Duration { return stepped }}
	asleep := locks.Time(5 * time.Hour)
	d.follow(asleep)
	stepped = sleep
	d.follow(asleep.Add(time.Second))

	missed := locks.Ending{At: asleep.Add(-time.Minute), Held: time.Minute, Waited: time.Second}
	if got := d.inHistoryTime(missed); got.At != missed.At.Add(sleep) || got.Held != missed.Held || got.Waited != missed.Waited {
		t.Errorf("it is dated %v later, held for %v after %v", got.At.Sub(missed.At), got.Held, got.Waited)
	}
}
