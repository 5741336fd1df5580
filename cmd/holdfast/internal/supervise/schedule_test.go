package supervise

import (
	"testing"
	"time"
)

func TestLeaseFor(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for killAfter, want := range map[time.Duration]time.Duration{
		0: 0, ms: s, 1700 * ms: 6 * s, 1701 * ms: 7 * s, 5 * s: 18 * s, 9 * s: 30 * s, 15 * s: 48 * s, time.Hour: 3*time.Hour + 3*s,
	} {
		if got := LeaseFor(killAfter); got != want {
			t.Errorf("LeaseFor(%v) = %v; want %v", killAfter, got, want)
		}
	}
}

func TestLeaseSchedule(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for _, c := range []struct {
		lease              time.Duration
		policy             LostPolicy
		killAfter          time.Duration
		extend, term, kill time.Duration // after the last extension; 0 = never
	}{
		{30 * s, OnLostTerm, 5 * s, 5 * s, 24 * s, 29 * s},
		{30 * s, OnLostTerm, 0, 5 * s, 29 * s, 29 * s},
		{30 * s, OnLostTerm, 9 * s, 5 * s, 20 * s, 29 * s},
		{30 * s, OnLostTerm, 1<<63 - 1, 5 * s, 20 * s, 29 * s},
		{9 * s, OnLostTerm, 5 * s, 1500 * ms, 6 * s, 8550 * ms},
		{600 * s, OnLostTerm, 60 * s, 100 * s, 539 * s, 599 * s},
		{30 * s, OnLostKill, 5 * s, 5 * s, 0, 29 * s},
		{6 * s, OnLostKill, 5 * s, s, 0, 5700 * ms},
		{30 * s, OnLostIgnore, 5 * s, 5 * s, 0, 0},
	} {
		extended := time.Now()
		after := func(t time.Time) time.Duration {
			if t.IsZero() {
				return 0
			}
			return t.Sub(extended)
		}
		plan := NewSchedule(c.lease, c.policy, c.killAfter)
		d := plan.Deadline(extended.Add(c.lease))
		if extend := c.lease - plan.ExtendAtRemaining; extend != c.extend || after(d.Term) != c.term || after(d.Kill) != c.kill {
			t.Errorf("%+v: extension at %v, SIGTERM at %v, SIGKILL at %v", c, extend, after(d.Term), after(d.Kill))
		}
	}
}
