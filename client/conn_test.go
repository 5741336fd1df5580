package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestWaitEndsWithoutDelay(t *testing.T) {
	for name, during := range map[string]func(h *harness, cancel context.CancelFunc) error{
		"granted": func(h *harness, _ context.CancelFunc) error {
			h.table().End(h.table().Holder("taken"), "released")
			return nil
		},
		"cancelled": func(_ *harness, cancel context.CancelFunc) error {
			cancel()
			return context.Canceled
		},
		"closed": func(h *harness, _ context.CancelFunc) error {
			h.client.Close()
			return ErrClosed
		},
		"cut off": func(h *harness, _ context.CancelFunc) error { // the waiter keeps its position on the next connection
			h.nodes[0].CutAll()
			time.Sleep(2 * time.Second)
			h.table().End(h.table().Holder("taken"), "released")
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				h.table().Take("taken", time.Hour)
				ctx, cancel := context.WithCancel(h.Context())
				defer cancel()
				waiting := h.startAcquire(ctx, "taken")
				want := during(h, cancel)
				began := time.Now()
				got := <-waiting
				if !errors.Is(got.err, want) {
					h.Errorf("%v, want %v", got.err, want)
				}
				h.checkElapsed(began, 0, 0)
			})
		})
	}
}

// A connection that failed on a write does not delay a release.
func TestReleaseGoesToTheOtherConnection(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		locks := []*Lock{h.acquire("jobs"), h.acquire("mail")}
		h.client.pickConn().close(errors.New("write: broken pipe"))
		began := time.Now()
		for _, l := range locks {
			h.release(l)
		}
		h.checkElapsed(began, 0, 0)
	})
}

// A release that gets no response is retried after tryTimeout.
func TestUnansweredReleaseIsRetried(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, func(*fakeserver.Conn, *wire.Request) {}))
		began := time.Now()
		h.release(l)
		h.checkElapsed(began, tryTimeout, minSweepInterval)
	})
}

// Each unanswered request is retried at its own deadline, in whatever order the connection stores them.
func TestUnansweredReleasesAreRetriedInTurn(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		var waiting []chan acquireOutcome
		for i := range 8 { // granted in turn, so the releases reuse their IDs in reverse
			key := fmt.Sprint("job", i)
			h.table().Take(key, time.Duration(i+1)*time.Millisecond)
			waiting = append(waiting, h.startAcquire(h.Context(), key))
		}
		time.Sleep(10 * time.Millisecond)
		var seen sync.Map
		h.nodes[0].SetHook(func(_ *fakeserver.Conn, r *wire.Request) bool {
			_, repeated := seen.LoadOrStore(r.Token, true)
			return r.Op == wire.OpRelease && !repeated
		})
		var wg sync.WaitGroup
		for _, granted := range waiting {
			wg.Go(func() {
				began := time.Now()
				h.checkErr((<-granted).lock.Release(h.Context()))
				h.checkElapsed(began, tryTimeout, minSweepInterval)
			})
			time.Sleep(tryTimeout / 10)
		}
		wg.Wait()
	})
}
