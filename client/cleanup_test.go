package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// A cleanup repeats the acquire twice to look up its ticket. The first response is late and says
// "taken". The second repeat is still unanswered when its connection drops, so it may have got the
// key.
func TestCleanupWaitsForItsLatestLookup(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		s := h.nodes[0]
		h.table().Take("jobs", time.Hour)
		s.SetHook(func(_ *fakeserver.Conn, r *wire.Request) bool { return r.Op == wire.OpAcquire })
		ctx, cancel := context.WithCancel(h.Context())
		waiting := h.startAcquire(ctx, "jobs")
		cancel()
		<-waiting
		time.Sleep(2*tryTimeout + tryTimeout/2)
		lookups := s.Requests(wire.OpAcquire)[1:]
		s.Conns()[lookups[0].Conn].Answer(&lookups[0].Request)
		synctest.Wait()
		s.SetHook(nil)
		s.Conns()[lookups[1].Conn].Cut()
		time.Sleep(time.Minute)
		if n := len(s.Requests(wire.OpAcquire)[1:]); n != 3 {
			h.Errorf("%d lookups, want a third after the drop", n)
		}
	})
}

// The active node goes silent right after a ping, long before the next is due.
func TestCleanupFailsOverFromSilentNode(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		l := h.acquire("jobs", WithLease(time.Hour))
		time.Sleep(11100 * time.Millisecond)
		h.partition(0)
		Locks{l}.releaseInBackground()
		h.failOverFrom(0, 1)
		time.Sleep(time.Minute)
		h.checkAllFree("jobs")
	})
}
