package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// toTokenTime brings a bubble's clock, which starts in 2000, to where tokens are.
func toTokenTime() { time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))) }

// Each number of a sample is moved by what it is named after, and by that
// second's only.
func TestSampler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		toTokenTime()
		n := start(t, nil)
		h := node.NewSampler(n)
		ctx := t.Context()
		go h.Run(ctx)
		synctest.Wait()
		time.Sleep(100 * time.Millisecond)

		a, b := new(box), new(box)
		holder, waiter := n.Open(locks.Origin{Owner: "a"}, a), n.Open(locks.Origin{Owner: "b"}, b)
		defer holder.Close()
		defer waiter.Close()
		acquire := func(s *node.Session, key string, lease, wait time.Duration) {
			s.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Lease: lease, Wait: wait}})
		}
		acquire(holder, "k", time.Minute, 0)
		token := a.token(t)
		acquire(waiter, "k", time.Minute, 0)
		time.Sleep(500 * time.Millisecond)
		holder.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: token}})
		time.Sleep(time.Second)
		acquire(holder, "short", 100*time.Millisecond, 0)
		acquire(holder, "k", time.Minute, 200*time.Millisecond)
		time.Sleep(time.Second)

		got := h.Samples()
		if len(got) != 2 {
			t.Fatalf("%d samples", len(got))
		}
		first, second := got[0], got[1]
		if first.Grants != 2 || first.Releases != 1 || first.Held != 1 || first.Waiting != 0 || first.Role != node.Active {
			t.Errorf("first second: %+v", first)
		}
		if first.WaitP50 != 0 || first.WaitP99 < 500*time.Millisecond || first.WaitP99 > 650*time.Millisecond {
			t.Errorf("half waited 500 ms: p50 %v, p99 %v", first.WaitP50, first.WaitP99)
		}
		if second.Grants != 1 || second.Releases != 0 || second.Timeouts != 1 || second.Expiries != 1 || second.WaitP99 != 0 {
			t.Errorf("second second: %+v", second)
		}
		if d := second.At.Sub(first.At); d != time.Second {
			t.Errorf("samples are %v apart", d)
		}
	})
}

// The ring holds ten minutes, oldest first.
func TestSamplerIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		toTokenTime()
		h := node.NewSampler(start(t, nil))
		go h.Run(t.Context())
		time.Sleep(15*time.Minute + 100*time.Millisecond)
		got := h.Samples()
		if len(got) != 600 || got[599].At.Sub(got[0].At) != 599*time.Second || time.Since(got[599].At) > time.Second {
			t.Errorf("%d samples from %v to %v", len(got), got[0].At, got[len(got)-1].At)
		}
	})
}

// Sessions are listed with where they come from for as long as they are open.
func TestClients(t *testing.T) {
	n := start(t, nil)
	one := n.Open(locks.Origin{Owner: "ci", Remote: "10.0.0.1:1", Transport: "native"}, new(box))
	two := n.Open(locks.Origin{Owner: "cron"}, new(box))
	two.Close()
	got := n.Clients()
	if len(got) != 1 || got[0].Session != one.ID() || got[0].Origin.Owner != "ci" || got[0].Since.IsZero() {
		t.Errorf("got %+v", got)
	}
	one.Close()
}

// talker is a sink that tells of its client.
type talker struct{ box }

func (*talker) Report() node.ClientReport {
	return node.ClientReport{Software: "x/1", Pending: 2, Buffered: 300}
}

// Each client is listed with what it holds and waits for, and what its front end
// knows; a grant whose session is gone is nobody's.
func TestClientDetails(t *testing.T) {
	n := start(t, nil)
	gone := n.Open(locks.Origin{Owner: "gone"}, new(box))
	gone.Do([]locks.Command{acquire("left", 1, time.Hour)})
	gone.Close()
	one, two := n.Open(locks.Origin{Owner: "one"}, new(talker)), n.Open(locks.Origin{Owner: "two"}, new(box))
	defer one.Close()
	defer two.Close()
	one.Do([]locks.Command{acquire("a", 1, time.Hour), acquire("b", 2, time.Hour)})
	two.Do([]locks.Command{acquire("a", 1, time.Hour), acquire("c", 2, time.Hour)})
	found := map[string]node.ClientDetail{}
	for _, c := range n.ClientDetails() {
		found[c.Origin.Owner] = c
	}
	if c := found["one"]; c.Holds != 2 || c.Waiting != 0 || c.Software != "x/1" || c.Pending != 2 || c.Buffered != 300 {
		t.Errorf("one: %+v", c)
	}
	if c := found["two"]; len(found) != 2 || c.Holds != 1 || c.Waiting != 1 || c.Software != "" {
		t.Errorf("of %d, two: %+v", len(found), c)
	}
}
