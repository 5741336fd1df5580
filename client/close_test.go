package client

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestCloseWithdrawsWaiters(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		waiting := h.startAcquire(context.Background(), "jobs")
		began := time.Now()
		if err := h.client.Close(); err != nil {
			h.Error(err)
		}
		h.checkElapsed(began, 0, 0)
		got := <-waiting
		h.checkErr(got.err, ErrClosed)
		if n := h.table().Waiting("jobs"); n != 0 {
			h.Errorf("%d wait", n) // not even for the grace period
		}
		h.checkErr(h.client.Close(), ErrClosed)
	})
}

// A grant that is in flight during Close is released.
func TestCloseReleasesGrantInFlight(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 50 * time.Millisecond
		h.dial()
		time.Sleep(time.Second)
		waiting := h.startAcquire(context.Background(), "jobs")
		h.client.Close()
		got := <-waiting
		h.checkErr(got.err, ErrClosed)
		h.checkAllFree("jobs")
	})
}

func TestCloseIsBounded(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("held")
		h.nodes[0].SetHook(func(*fakeserver.Conn, *wire.Request) bool { return true })
		waiting := h.startAcquire(context.Background(), "jobs")
		releasing := make(chan error, 1)
		go func() { releasing <- l.Release(context.Background()) }()
		synctest.Wait()
		began := time.Now()
		h.client.Close()
		h.checkElapsed(began, cleanupWait, 0)
		got := <-waiting
		h.checkErr(got.err, ErrClosed)
		h.checkErr(<-releasing, ErrClosed)
	})
}

func TestCloseEndsHeldLocks(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		ctx := l.Context()
		h.client.Close()
		if ctx.Err() == nil {
			h.Error("the context runs on")
		}
		h.checkErr(l.Err(), ErrNotHeld, ErrClosed)
		h.checkErr(l.Release(h.Context()), ErrNotHeld, ErrClosed)
		h.checkErr(l.Extend(h.Context(), time.Minute), ErrNotHeld, ErrClosed)
		if h.table().Holder("jobs") != l.Token() {
			h.Error("the server's lease has ended")
		}
		for _, acquire := range []func(context.Context, string, ...AcquireOption) (*Lock, error){h.client.Acquire, h.client.TryAcquire} {
			_, err := acquire(h.Context(), "jobs")
			h.checkErr(err, ErrClosed)
		}
		h.checkErr(h.client.Ready(h.Context()), ErrClosed)
	})
}

// Many clients are closed, half of them with a dead second address. synctest detects a leaked
// goroutine, and the server a leaked connection.
func TestCloseLeaksNothing(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.net.SetMode("dead:7620", fakeserver.Dropping)
		for i := range 200 {
			addrs := h.addrs()
			if i%2 == 0 {
				addrs = append(addrs, "dead:7620")
			}
			c := h.newClient(addrs)
			ctx, cancel := context.WithCancel(h.Context())
			l, err := c.Acquire(ctx, "jobs")
			if err != nil {
				h.Fatal(err)
			}
			var wg sync.WaitGroup
			wg.Go(func() { c.Acquire(ctx, "jobs") })
			synctest.Wait()
			cancel()
			wg.Wait()
			if err := l.Release(ctx); err != nil {
				h.Fatal(err)
			}
			c.Close()
		}
		h.checkAllFree("jobs")
		for _, c := range h.nodes[0].Conns() {
			if c.Alive() {
				h.Fatal("a connection stands")
			}
		}
	})
}

// Close runs concurrently with many calls.
func TestCloseRaces(t *testing.T) {
	for range 50 {
		inBubble(t, 1, func(h *harness) {
			h.nodes[0].Latency = time.Millisecond
			h.dial()
			var wg sync.WaitGroup
			for i := range 30 {
				wg.Go(func() {
					time.Sleep(time.Duration(i) * 200 * time.Microsecond)
					l, err := h.client.Acquire(context.Background(), "jobs", WithLease(time.Second))
					if err != nil {
						h.checkErr(err, ErrClosed)
						return
					}
					l.Release(context.Background())
				})
			}
			time.Sleep(3 * time.Millisecond)
			h.client.Close()
			wg.Wait()
			if n := h.client.Status().Held; n != 0 {
				h.Errorf("%d held", n)
			}
		})
	}
}
