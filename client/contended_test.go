package client

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// contentionRecorder records the waiter counts that WithContended reports.
type contentionRecorder struct {
	h           *harness
	lastWaiters atomic.Int64 // 0 = none since the last check
}

func (r *contentionRecorder) option() AcquireOption {
	return WithContended(func(_ *Lock, waiters int) { r.lastWaiters.Store(int64(waiters)) })
}

// checkWaiters fails unless want is the latest count since the last check; 0 means none.
func (r *contentionRecorder) checkWaiters(want int64) {
	r.h.Helper()
	synctest.Wait()
	if got := r.lastWaiters.Swap(0); got != want {
		r.h.Errorf("told of %d waiters, want %d", got, want)
	}
}

func TestContended(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		one, two := contentionRecorder{h: h}, contentionRecorder{h: h}
		l := h.acquire("jobs", one.option(), WithLease(time.Hour))
		one.checkWaiters(0)
		first := h.startAcquire(h.Context(), "jobs", two.option())
		one.checkWaiters(1)
		var others []chan acquireOutcome
		for i := range 4 {
			others = append(others, h.startAcquire(h.Context(), "jobs"))
			one.checkWaiters(int64(2 + i))
		}
		h.release(l)
		next := (<-first).lock
		two.checkWaiters(4) // reported with the grant
		others = append(others, h.startAcquire(h.Context(), "jobs"))
		one.checkWaiters(0)
		two.checkWaiters(5)
		h.release(next)
		for _, ch := range others {
			h.release((<-ch).lock)
		}
		one.checkWaiters(0)
		two.checkWaiters(0)
	})
}

// The callback may block, and is not called again until it returns.
func TestContendedMayRelease(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		calls, last := 0, 0
		l := h.acquire("jobs", WithContended(func(l *Lock, waiters int) {
			calls, last = calls+1, waiters // concurrent calls would be a data race
			time.Sleep(time.Second)
			if calls == 2 {
				if err := l.Release(h.Context()); err != nil {
					h.Error(err)
				}
			}
		}))
		var waiting []chan acquireOutcome
		for range 5 {
			waiting = append(waiting, h.startAcquire(h.Context(), "jobs"))
		}
		for _, ch := range waiting {
			h.release((<-ch).lock)
		}
		synctest.Wait()
		if calls != 2 || last != 5 || l.Err() != ErrReleased {
			h.Errorf("%d calls, the last with %d waiters; %v", calls, last, l.Err())
		}
	})
}

// A holder that yields queues again behind the existing waiters.
func TestContendedHolderYields(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		steps := 0
		turn := func() error {
			var wanted atomic.Bool
			work := func(ctx context.Context, _ *Lock) error {
				for ; steps < 100 && !wanted.Load(); steps++ {
					select {
					case <-ctx.Done():
						return context.Cause(ctx)
					case <-time.After(time.Second):
					}
				}
				return nil
			}
			return h.client.Do(h.Context(), "jobs", work, WithAutoExtend(), WithContended(func(*Lock, int) { wanted.Store(true) }))
		}
		done := make(chan error)
		go func() {
			defer close(done)
			for steps < 100 {
				if err := turn(); err != nil {
					done <- err
					return
				}
			}
		}()
		for range 10 {
			time.Sleep(5500 * time.Millisecond)
			began := time.Now()
			l := h.acquire("jobs")
			h.checkElapsed(began, 0, time.Second)
			h.release(l)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// Notices arrive on the lock's connection, so the lock is reattached immediately after a disconnect
// or a switchover.
func TestContendedMovesToAnotherConnection(t *testing.T) {
	for name, lose := range map[string]func(h *harness){
		"cut":      func(h *harness) { h.nodes[0].CutAll() },
		"hand-off": func(h *harness) { h.switchOver(0, 1) },
		"outage": func(h *harness) { // far longer than a bound lock would survive
			h.crash(0)
			time.Sleep(20 * time.Second)
			h.promote(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				h.dial()
				recorder := contentionRecorder{h: h}
				l := h.acquire("jobs", recorder.option(), WithLease(time.Minute))
				until := l.Until()
				lose(h)
				time.Sleep(5 * time.Second)
				if l.Err() != nil || !l.Until().Equal(until) {
					t.Errorf("%v, until %v, want %v", l.Err(), l.Until(), until)
				}
				waiting := h.startAcquire(h.Context(), "jobs")
				recorder.checkWaiters(1)
				h.release(l)
				h.release((<-waiting).lock)
			})
		})
	}
}

// Close waits for a callback, and a callback may wait for the end of its lock.
func TestContendedAndClose(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		over := false
		h.acquire("jobs", WithContended(func(l *Lock, _ int) {
			<-l.Context().Done()
			time.Sleep(time.Second)
			over = true
		}))
		waiting := h.startAcquire(h.Context(), "jobs")
		h.client.Close()
		if !over {
			h.Error("Close did not wait")
		}
		h.checkErr((<-waiting).err, ErrClosed)
	})
}

// Pushes for locks that have ended do not accumulate.
func TestEarlyContendedPushesAreLimited(t *testing.T) {
	var w registry
	w.init(newClock())
	for token := range uint64(10 * maxEarlyPushes) {
		w.recordContention(token, 1)
	}
	if len(w.earlyWaiters) > maxEarlyPushes {
		t.Errorf("%d are kept", len(w.earlyWaiters))
	}
}

// The reader can handle a push before the caller has made a Lock of its grant.
func TestEarlyContendedPushIsReported(t *testing.T) {
	for _, want := range []int64{3, 0} {
		inBubble(t, 1, func(h *harness) {
			c := h.dial()
			c.handlePush(c.pickConn(), &push{op: wire.OpContended, token: fakeserver.TokenStep, waiters: 3})
			recorder := contentionRecorder{h: h}
			var opts []AcquireOption
			if want > 0 {
				opts = append(opts, recorder.option())
			}
			h.acquire("jobs", opts...)
			recorder.checkWaiters(want)
		})
	}
}
