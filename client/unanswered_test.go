package client

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func (h *harness) countUnusedLookups() (n int) {
	for _, r := range h.nodes[0].Requests(wire.OpAcquire) {
		if r.Options&wire.OptionUnused != 0 {
			n++
		}
	}
	return n
}

// A cancelled acquire is granted after its ticket was looked up, the response is lost, and the node
// is then unreachable for a while.
func TestCleanupLooksAgainWhenItsAcquireEndsUnanswered(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 5900 * time.Millisecond, time.Minute} {
		for name, option := range map[string]AcquireOption{"generated": WithLease(time.Hour), "own": WithTicket(wire.Ticket{1})} {
			t.Run(fmt.Sprint(name, " ticket, after ", delay), func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					h.dial(WithReconnect(time.Second))
					s := h.nodes[0]
					s.SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
						if r.Options&wire.OptionUnused != 0 && r.Op == wire.OpAcquire { // as another node would, without a trace in this table
							c.Reply(r, wire.Reply{Status: wire.StatusCancelled})
						}
						return r.Op == wire.OpAcquire
					})
					ctx, cancel := context.WithCancel(h.Context())
					waiting := h.startAcquire(ctx, "jobs", WithLease(time.Hour), option)
					cancel()
					<-waiting
					time.Sleep(delay)
					s.SetHook(nil)
					late := s.Requests(wire.OpAcquire)[0]
					// The table withdraws a grant that it could not write, so another client receives this one.
					sink := h.newClient(h.addrs())
					_, err := sink.Acquire(h.Context(), "jobs", WithLease(time.Hour), WithTicket(late.Ticket))
					sink.Close()
					h.checkErr(err)
					h.startOutage(3 * time.Second)
					time.Sleep(10 * time.Second)
					if held := h.table().Holder("jobs") != 0; held != (name == "own") {
						h.Errorf("the key is held: %v", held)
					}
					h.checkCleanups(0, 0)
				})
			})
		}
	}
}

// A partitioned node may have granted the first try. Only the lookup makes a merge end that grant.
func TestTicketIsLookedUpAfterAnEarlierTryWentUnanswered(t *testing.T) {
	for _, ending := range []string{"cancelled", "timed out", "taken", "removed"} {
		for variant, want := range map[string]int{"dropped": 1, "answered": 0, "own ticket": 0} {
			t.Run(ending+", "+variant, func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					c := h.dial()
					h.table().Take("jobs", time.Hour)
					if variant != "answered" {
						h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, _ *wire.Request) { c.Cut() }))
					}
					var options []AcquireOption
					if variant == "own ticket" {
						options = append(options, WithTicket(wire.Ticket{1}))
					}
					ctx, cancel := context.WithCancel(h.Context())
					defer cancel()
					acquire := c.Acquire
					switch ending {
					case "cancelled":
						time.AfterFunc(time.Second, cancel)
					case "timed out":
						options = append(options, WithWait(time.Second))
					case "taken":
						acquire = c.TryAcquire
					case "removed":
						time.AfterFunc(time.Second, func() { h.table().RemoveWaiter("jobs") })
					}
					acquire(ctx, "jobs", options...)
					synctest.Wait()
					if got := h.countUnusedLookups(); got != want {
						h.Errorf("%d lookups, want %d", got, want)
					}
					h.checkCleanups(0, 0)
				})
			})
		}
	}
}

func TestTicketIsLookedUpAfterItsRepeatWasRefused(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		h.acquire("jobs", WithSlots(3))
		h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, _ *wire.Request) { c.Cut() }))
		_, err := c.Acquire(h.Context(), "jobs", WithSlots(2))
		h.checkErr(err, ErrMismatch)
		synctest.Wait()
		if got := h.countUnusedLookups(); got != 1 {
			h.Errorf("%d lookups, want 1", got)
		}
	})
}
