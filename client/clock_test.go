package client

import (
	"testing"
	"time"
)

func TestTimesFollowTheSystemClock(t *testing.T) {
	for _, step := range []time.Duration{0, 2 * time.Hour, -2 * time.Hour} {
		k := newClock()
		if step != 0 {
			k.datedBase.Store(new(k.base.Add(-step).Round(0)))
		}
		until := k.now().add(time.Minute)
		got := k.toTime(until)
		if left := time.Until(got.Round(0)); left.Abs() > time.Hour {
			t.Errorf("after a step of %v, a minute from now is dated %v from now", step, left)
		}
		if moved := k.toInstant(got).sub(until); moved != 0 {
			t.Errorf("a step of %v moved the monotonic time by %v", step, moved)
		}
		if again := k.toTime(until); again != got {
			t.Errorf("after a step of %v, the same instant is %v and %v", step, got, again)
		}
	}
}
