package client

import (
	"context"
	"fmt"
	"testing"
	"time"

	"holdfast/wire"
)

// Work that stops within the margin of an outage never overlaps the next holder, wherever in its lease
// the maximum hold ends.
func TestMaximumHoldLeavesTimeToStop(t *testing.T) {
	const lease, margin = 6 * time.Second, time.Second
	for _, hold := range []time.Duration{time.Second, 2 * time.Second, 5500 * time.Millisecond, lease, 10*time.Second + 1, time.Minute - 1} {
		t.Run(fmt.Sprint(hold), func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				began := time.Now()
				var next chan acquireOutcome
				err := h.client.Do(h.Context(), "jobs", func(ctx context.Context, l *Lock) error {
					next = h.startAcquire(h.Context(), "jobs")
					if until := l.Until().Sub(began); until != min(hold, lease) {
						h.Errorf("Until is %v after the grant", until)
					}
					<-ctx.Done()
					h.checkElapsed(began, hold, 0)
					if lost := l.loss(); lost.Reason != LostMaxHold {
						h.Errorf("got %v, want %v", lost.Reason, LostMaxHold)
					}
					time.Sleep(margin)
					return nil
				}, WithLease(lease), WithMaxHold(hold))
				h.checkErr(err, ErrNotHeld)
				if granted := (<-next).finishedAt.Sub(began); granted != hold+margin {
					h.Errorf("the key passed on after %v, want %v", granted, hold+margin)
				}
			})
		})
	}
}

func TestLeaseEndsWorkThatHangsPastItsMaximumHold(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		began := time.Now()
		h.acquire("jobs", WithMaxHold(25*time.Second))
		h.acquire("jobs", WithLease(time.Hour))
		h.checkElapsed(began, 50*time.Second, 0)
		h.checkSentAt(wire.OpExtend, began, 10_000, 20_000)
	})
}

// The lease would end within the margin after the maximum hold.
func TestOutageJustBeforeTheMaximumHold(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.ignoreRequests(wire.OpExtend)
		began := time.Now()
		l := h.acquire("jobs", WithMaxHold(29*time.Second))
		<-l.Context().Done()
		h.checkElapsed(began, 25*time.Second, 0)
		h.checkLost(l, LostExpired)
	})
}

func TestMinimumHoldNeedsNoMaximum(t *testing.T) {
	var sp acquireSpec
	if err := sp.applyTryDoOptions([]AcquireOption{WithHoldAtLeast(25 * time.Hour)}); err != nil {
		t.Error(err)
	}
}
