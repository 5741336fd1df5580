package replica

import (
	"testing"
	"time"
)

// One late echo must not lengthen the time limits of a failover.
func TestRoundTripIgnoresASingleStall(t *testing.T) {
	var meter roundTripMeter
	now := Time(0)
	for i, c := range []struct{ took, want time.Duration }{{2, 2}, {900, 2}, {3, 3}, {400, 3}, {410, 400}, {5000, 410}, {5000, 1000}} { // in milliseconds
		nonce := uint64(i + 1)
		if !meter.startIfDue(now, nonce, time.Second) {
			t.Fatalf("sample %d is not due", i)
		}
		meter.observeEcho(now, nonce-1, time.Second)
		meter.observeEcho(now.Add(c.took*time.Millisecond), nonce, time.Second)
		if want := c.want * time.Millisecond; meter.estimate != want {
			t.Errorf("after sample %d: got %v, want %v", i, meter.estimate, want)
		}
		now = now.Add(10 * time.Second)
	}
}
