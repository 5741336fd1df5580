package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// checkUntil fails unless l.Until is d after t, or up to 2 ms earlier.
func (h *harness) checkUntil(l *Lock, t time.Time, d time.Duration) {
	h.Helper()
	if got := l.Until().Sub(t); got > d || got < d-2*time.Millisecond {
		h.Errorf("until %v after, want %v", got, d)
	}
}

// checkLost fails unless Err, Context and Release all report l as lost for that reason.
func (h *harness) checkLost(l *Lock, want Reason) {
	h.Helper()
	var lost *LostError
	if err := l.Err(); !errors.As(err, &lost) || lost.Reason != want || lost.Token != l.Token() || lost.Key != l.Key() {
		h.Errorf("Err() is %v, want reason %q", err, want)
	}
	if l.Context().Err() == nil || context.Cause(l.Context()) != error(lost) {
		h.Errorf("the context's cause is %v", context.Cause(l.Context()))
	}
	err := l.Release(h.Context())
	if want == LostClosed {
		h.checkErr(err, ErrNotHeld, ErrClosed)
		return
	}
	h.checkErr(err, ErrNotHeld)
}

func TestLeaseCountsFromSendTime(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 400 * time.Millisecond // an 800 ms round trip
		h.dial()
		time.Sleep(3 * time.Second)
		sent := time.Now()
		l := h.acquire("jobs", WithLease(2*time.Second))
		h.checkUntil(l, sent, 2*time.Second)
		time.Sleep(time.Until(l.Until()) - time.Millisecond)
		if l.Err() != nil || l.Context().Err() != nil {
			h.Error("lost before Until")
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if h.table().Holder("jobs") != l.Token() {
			h.Error("the server's lease ended before Until")
		}
		h.checkLost(l, LostExpired)
		time.Sleep(time.Second)
		h.checkAllFree("jobs")
	})
}

// While it waits, the client keeps pinging, and the lease counts from the last answered ping.
func TestLeaseAfterWaitingCountsFromLastPing(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 10 * time.Millisecond
		h.dial(WithPing(time.Hour, 3*time.Second))
		time.Sleep(time.Second)
		other := h.table().Take("jobs", time.Hour)
		waiting := h.startAcquire(context.Background(), "jobs", WithLease(6*time.Second))
		time.Sleep(59*time.Second + 500*time.Millisecond)
		pings := h.nodes[0].Requests(wire.OpPing)
		if len(pings) < 59 || len(pings) > 61 {
			h.Errorf("%d pings in a minute, want one a second", len(pings))
		}
		h.table().End(other, "released")
		got := <-waiting
		if got.err != nil {
			h.Fatal(got.err)
		}
		h.checkUntil(got.lock, pings[len(pings)-1].At, 6*time.Second)

		// The lock expires by the client's clock, and is released before the server's lease ends.
		l := got.lock
		time.Sleep(time.Until(l.Until()))
		h.checkLost(l, LostExpired)
		h.checkAllFree("jobs")
		if history := h.table().History(); history[1].How != "released" {
			h.Errorf("the grant was %s", history[1].How)
		}

		// With no waiter left, pings return to their configured interval.
		time.Sleep(3 * time.Second)
		before := len(h.nodes[0].Requests(wire.OpPing))
		time.Sleep(time.Minute)
		if n := len(h.nodes[0].Requests(wire.OpPing)) - before; n > 0 {
			h.Errorf("%d pings in a minute with nothing to wait for", n)
		}
	})
}

// A repeated acquire gets the remaining lease.
func TestRepeatedAcquireGetsRemainingLease(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		ticket := WithTicket([16]byte{7})
		first := h.acquire("jobs", WithLease(10*time.Second), ticket)
		time.Sleep(4 * time.Second)
		again := h.acquire("jobs", WithLease(10*time.Second), ticket)
		if first.Token() != again.Token() {
			h.Fatal("two grants")
		}
		h.checkUntil(again, time.Now(), 6*time.Second)
	})
}

// The network fails while the lock is held.
func TestLockExpiresWithoutNetwork(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		sent := time.Now()
		l := h.acquire("jobs", WithLease(5*time.Second))
		ctx := l.Context()
		h.startOutage(8 * time.Second)
		<-ctx.Done()
		h.checkElapsed(sent, 4999*time.Millisecond, time.Millisecond)
		began := time.Now()
		h.checkLost(l, LostExpired)
		h.checkElapsed(began, 0, 0) // Release of a lost lock returns immediately
		h.checkErr(l.Extend(h.Context(), time.Minute), ErrNotHeld)
	})
}

func TestLostPushEndsLock(t *testing.T) {
	for how, reason := range map[string]Reason{"forced": LostForced, "superseded": LostSuperseded} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			l := h.acquire("jobs")
			ctx := l.Context()
			h.table().End(l.Token(), how)
			synctest.Wait()
			if ctx.Err() == nil {
				h.Errorf("%s: nothing happened", how)
			}
			h.checkLost(l, reason)
		})
	}
}

// The loss is pushed in the same read as its grant.
func TestLostPushArrivesWithGrant(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, r *wire.Request) {
			buf := wire.AppendReply(nil, &wire.Reply{Op: 'A', Status: 'A', ID: r.ID, Key: r.Key, Token: 5, LeaseMS: 9000})
			buf = wire.AppendReply(buf, &wire.Reply{Op: 'L', Key: r.Key, Token: 5, Reason: wire.ReasonForced})
			c.WriteRaw(buf)
		}))
		l := h.acquire("jobs")
		synctest.Wait()
		h.checkLost(l, LostForced)
	})
}

// As in a paused process, the scheduler does not run. Err must report the expiry anyway.
func TestErrReadsTheClock(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		stuck := make(chan struct{})
		h.dial(WithObserver(func(e Event) {
			if e.Kind == EventLost && e.Key == "first" {
				<-stuck // blocks the scheduler's goroutine
			}
		}))
		h.acquire("first", WithLease(time.Second))
		l := h.acquire("second", WithLease(2*time.Second))
		for _, c := range h.nodes[0].Conns() {
			c.Mute() // so that no push reports the expiry
		}
		time.Sleep(2500 * time.Millisecond)
		if l.Context().Err() != nil {
			h.Error("the scheduler was not stopped: the test is worthless")
		}
		h.checkLost(l, LostExpired)
		close(stuck)
	})
}

// The grant arrives after its lease has expired.
func TestExpiredGrantIsRejected(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 600 * time.Millisecond
		h.dial()
		time.Sleep(2 * time.Second)
		l, err := h.client.Acquire(h.Context(), "jobs", WithLease(time.Second))
		if l != nil {
			h.Fatal("a lock that was over before it came")
		}
		h.checkErr(err, ErrNotAcquired, ErrNotHeld)
		time.Sleep(time.Second)
		h.checkAllFree("jobs")
	})
}

func TestManyLeasesExpireOnTime(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		ends := make(chan time.Duration, 1000)
		began := time.Now()
		for i := range 1000 {
			lease := time.Duration(1+i*7919%1000) * 10 * time.Millisecond
			l := h.acquire(string(rune(0x4000+i)), WithLease(lease))
			context.AfterFunc(l.Context(), func() { ends <- time.Since(began) - lease })
			if i%3 == 0 {
				h.release(l)
			}
		}
		time.Sleep(11 * time.Second)
		synctest.Wait()
		if n := len(ends); n != 1000 {
			h.Errorf("%d contexts have ended", n)
		}
		if n := h.client.Status().Held; n != 0 {
			h.Errorf("%d held", n)
		}
		late := 0
		for range len(ends) {
			if d := <-ends; d > 0 {
				late++
			}
		}
		if late > 0 {
			h.Errorf("%d were told too late", late)
		}
	})
}
