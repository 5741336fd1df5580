package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/testseed"
	"holdfast/wire"
)

func TestCancelLeavesTheQueue(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		ctx, cancel := context.WithCancel(h.Context())
		waiting := h.startAcquire(ctx, "jobs")
		cancel()
		got := <-waiting
		h.checkErr(got.err, ErrNotAcquired, context.Canceled)
		synctest.Wait()
		if n := h.table().Waiting("jobs"); n != 0 {
			h.Errorf("%d wait", n)
		}
		if r := h.nodes[0].Requests(wire.OpCancel); len(r) != 1 {
			h.Errorf("cancels: %v", r)
		}
	})
}

// Each way in which a wait can end has its own error.
func TestCancelErrors(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		soon, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()

		_, err := h.client.Acquire(h.Context(), "jobs", WithWait(time.Second))
		h.checkErr(err, ErrNotAcquired)
		_, err = h.client.Acquire(soon, "jobs")
		h.checkErr(err, ErrNotAcquired, context.DeadlineExceeded)
		_, err = h.client.Acquire(soon, "jobs") // the context has already expired
		h.checkErr(err, ErrNotAcquired, context.DeadlineExceeded)
		both, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		_, err = h.client.Acquire(both, "jobs", WithWait(time.Second))
		if !errors.Is(err, ErrNotAcquired) { // it also matches the context's error if that came first
			h.Error(err)
		}
		_, err = h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err, ErrNotAcquired)
	})
}

// The server reports the end of the wait before the context expires.
func TestCancelByTheServersClock(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, r *wire.Request) {
			c.Reply(r, wire.Reply{Status: wire.StatusNotGranted})
		}))
		ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
		defer cancel()
		_, err := h.client.Acquire(ctx, "jobs")
		h.checkErr(err, ErrNotAcquired, context.DeadlineExceeded)
	})
}

// The connection never responds. WithWait still ends the wait, and the acquire is withdrawn over
// the other connection at the ping timeout.
func TestCancelWithoutResponse(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		hole := -1
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if hole < 0 && r.Op == wire.OpAcquire {
				hole = c.Index
				c.Mute()
				return false // granted, but the response is dropped
			}
			return false
		})
		began := time.Now()
		_, err := h.client.Acquire(h.Context(), "jobs", WithWait(time.Second))
		h.checkErr(err, ErrNotAcquired, ErrNoActive)
		h.checkElapsed(began, time.Second+timeoutSlack, time.Millisecond)
		if h.table().Holder("jobs") == 0 {
			h.Fatal("the test is worthless")
		}
		time.Sleep(time.Until(began.Add(firstPingDelay + h.client.cfg.pingTimeout)))
		h.checkAllFree("jobs")
	})
}

// Acquires are cancelled at random moments around their grant, with and without dropped
// connections. No lock may be left behind.
func TestCancelRaces(t *testing.T) {
	for _, cuts := range []bool{false, true} {
		t.Run(fmt.Sprintf("cuts=%v", cuts), func(t *testing.T) {
			seed := testseed.Value(t)
			inBubble(t, 1, func(h *harness) {
				h.nodes[0].Latency = 5 * time.Millisecond
				h.dial(WithReconnect(20 * time.Millisecond))
				rnd := rand.New(rand.NewPCG(seed, 0))
				var stop chan struct{}
				if cuts {
					stop = h.cutPeriodically(rand.New(rand.NewPCG(seed, 1)))
				}
				const races = 2000
				count := h.runCancelRaces(rnd, races)
				if cuts {
					close(stop)
				}
				time.Sleep(6 * time.Second) // long enough for the cleanups' retries
				h.checkAllFree()
				h.Logf("granted %d, cancelled %d, other errors %d", count[0], count[1], count[2])
				if min(count[0], count[1]) < races/10 {
					h.Error("the race was not one")
				}
				if n := h.client.Status().Counters.LeftToLeases; n > 0 {
					h.Errorf("%d were left to their leases", n)
				}
			})
		})
	}
}

// runCancelRaces runs n acquires, a hundred at a time on twenty keys, and cancels each at a random
// moment. It counts those that were granted, were cancelled, and failed otherwise.
func (h *harness) runCancelRaces(rnd *rand.Rand, n int) (count [3]int) {
	var mu sync.Mutex
	for range n / 100 {
		var wg sync.WaitGroup
		for range 100 {
			key := fmt.Sprintf("key %d", rnd.IntN(20))
			after := time.Duration(rnd.Int64N(int64(60 * time.Millisecond)))
			hold := time.Duration(rnd.Int64N(int64(4 * time.Millisecond)))
			try := rnd.IntN(4) == 0
			wg.Go(func() {
				i := h.runCancelRace(key, after, hold, try)
				mu.Lock()
				defer mu.Unlock()
				count[i]++
			})
		}
		wg.Wait()
	}
	return count
}

func (h *harness) runCancelRace(key string, after, hold time.Duration, try bool) (outcome int) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	timer := time.AfterFunc(after, cancel)
	defer timer.Stop()
	acquire := h.client.Acquire
	if try {
		acquire = h.client.TryAcquire
	}
	l, err := acquire(ctx, key)
	switch {
	case err == nil:
		time.Sleep(hold)
		if err := l.Release(ctx); err != nil {
			h.Errorf("release: %v", err)
		}
		return 0
	case errors.Is(err, context.Canceled):
		return 1
	case errors.Is(err, ErrNotAcquired) || errors.Is(err, ErrNoActive):
		return 2
	}
	h.Errorf("acquire: %v", err)
	return 2
}

// cutPeriodically cuts a random connection about every 50 ms, until stop is closed.
func (h *harness) cutPeriodically(rnd *rand.Rand) (stop chan struct{}) {
	stop = make(chan struct{})
	go func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(rnd.Int64N(int64(100 * time.Millisecond)))):
			}
			conns := h.nodes[0].Conns()
			conns[len(conns)-1-rnd.IntN(min(2, len(conns)))].Cut()
		}
	}()
	return stop
}

// A cancelled acquire was granted and replicated before its node failed. It is cleaned up at the
// next active node.
func TestCancelThenFailover(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		ctx, cancel := context.WithCancel(h.Context())
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpAcquire {
				c.Mute() // granted, but the response is dropped
			}
			return false
		})
		waiting := h.startAcquire(ctx, "jobs")
		cancel()
		<-waiting
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].SetRole(wire.RoleStandby, "n2:7620", "n2")
		h.nodes[0].CutAll()
		time.Sleep(time.Second)
		h.checkAllFree("jobs")
	})
}

// A node whose responses wait for a standby may answer a cancel with "nothing pending" for an
// acquire that it has just queued.
func TestCancelThatComesTooEarly(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		requests := map[uint32]time.Time{}
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpAcquire {
				requests[r.ID] = time.Now()
			}
			early := r.Op == wire.OpCancel && time.Since(requests[r.Target]) < 10*time.Millisecond
			if early {
				c.Reply(r, wire.Reply{Status: wire.StatusNone})
			}
			return early
		})
		ctx, cancel := context.WithCancel(h.Context())
		waiting := h.startAcquire(ctx, "jobs")
		cancel()
		h.checkErr((<-waiting).err, ErrNotAcquired, context.Canceled)
		time.Sleep(recancelDelay)
		synctest.Wait()
		if n := h.table().Waiting("jobs"); n != 0 {
			h.Errorf("%d wait", n)
		}
	})
}

// No lookup follows for a caller's ticket, so its second cancel does not wait for a slow link.
func TestOwnTicketIsCancelledTwiceOnASlowLink(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		time.Sleep(time.Second)
		h.nodes[0].SetHook(func(*fakeserver.Conn, *wire.Request) bool { return true })
		ctx, cancel := context.WithCancel(h.Context())
		waiting := h.startAcquire(ctx, "jobs", WithTicket([16]byte{1}), WithoutAutoExtend())
		cancel()
		<-waiting
		time.Sleep(2 * recancelDelay)
		if n := len(h.nodes[0].Requests(wire.OpCancel)); n != 2 {
			h.Errorf("%d cancels, want 2", n)
		}
	})
}

// The cleanup repeats the acquire with its ticket, so the node answers the original with
// "cancelled". That says nothing about the repeat, whose response is lost when the node crashes.
func TestCancelWithLookupLostInFailover(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		other := h.table().Take("jobs", time.Hour)
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool { return r.Op == wire.OpCancel }) // no cancel gets through
		ctx, cancel := context.WithCancel(h.Context())
		waiting := h.startAcquire(ctx, "jobs")
		cancel()
		<-waiting
		time.Sleep(tryTimeout + recancelDelay/2) // the cleanup has repeated the acquire
		for _, c := range h.nodes[0].Conns() {
			c.Mute()
		}
		h.table().End(other, "released") // this grants the key to the repeated acquire
		synctest.Wait()
		if h.table().Holder("jobs") == 0 {
			h.Fatal("the test is worthless")
		}
		h.crash(0)
		h.promote(1)
		time.Sleep(2 * time.Second)
		h.checkAllFree("jobs")
	})
}
