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

// startAcquires starts n background acquires, each on its own key.
func (h *harness) startAcquires(n int) (waiting []chan acquireOutcome) {
	for i := range n {
		waiting = append(waiting, h.startAcquire(context.Background(), fmt.Sprint("jobs-", i)))
	}
	return waiting
}

// countRequests returns how many requests all nodes have received, apart from hellos and pings.
func (h *harness) countRequests() (n int) {
	for _, s := range h.nodes {
		n += len(s.Requests())
	}
	return n
}

// However many callers wait, the standbys get only one caller's worth of probes. Once a node
// serves, all callers continue.
func TestDiscoveryIsSharedByAllCallers(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "gone:7620", "gone")
		h.nodes[1].SetRole(wire.RoleStandby, "", "")
		h.dial(WithPatience())
		waiting := h.startAcquires(200)
		before := h.countRequests()
		time.Sleep(10 * time.Second)
		if n := h.countRequests() - before; n < 80 || n > 130 {
			h.Errorf("%d requests in 10 s, want one to each node every fifth of a second or so", n)
		}
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		began := time.Now()
		for _, w := range waiting {
			got := <-w
			if got.err != nil {
				h.Fatal(got.err)
			}
			if late := got.finishedAt.Sub(began); late > maxBackoff*6/5 {
				h.Errorf("granted %v after the node began to serve", late)
			}
		}
	})
}

// A node that becomes active milliseconds after a crash is found milliseconds later.
func TestDiscoveryAfterCrashIsQuick(t *testing.T) {
	for _, takeover := range []time.Duration{0, 4 * time.Millisecond, 12 * time.Millisecond, 50 * time.Millisecond} {
		inBubble(t, 3, func(h *harness) {
			h.dial()
			h.table().Take("jobs", time.Hour)
			waiting := h.startAcquire(h.Context(), "jobs")
			time.Sleep(2 * time.Second)
			began := time.Now()
			h.net.SetMode("n1:7620", fakeserver.Refusing)
			h.nodes[0].CutAll()
			time.Sleep(takeover)
			synctest.Wait() // otherwise the acquire may go to the dead node and wait delayAfterDrop
			h.nodes[1].SetRole(wire.RoleActive, "", "")
			h.release(h.acquire("other"))
			h.checkElapsed(began, takeover, takeover*5/4+minBackoff*6/5)
			select {
			case got := <-waiting:
				h.Errorf("%+v", got)
			default:
			}
		})
	}
}

// Discovery is also quick if the crashed node was itself found only just before.
func TestDiscoveryAfterRepeatedCrashIsQuick(t *testing.T) {
	for _, lived := range []time.Duration{0, 10 * time.Millisecond, 150 * time.Millisecond, 900 * time.Millisecond} {
		inBubble(t, 2, func(h *harness) {
			h.nodes[0].SetRole(wire.RoleStandby, "", "")
			h.dial()
			waiting := h.startAcquire(h.Context(), "first")
			time.Sleep(2 * time.Second) // the backoff has reached its maximum
			h.nodes[0].SetRole(wire.RoleActive, "", "")
			h.release((<-waiting).lock)
			time.Sleep(lived)
			h.crash(0)
			began := time.Now()
			time.Sleep(12 * time.Millisecond)
			h.nodes[1].SetRole(wire.RoleActive, "", "")
			h.release(h.acquire("other"))
			h.checkElapsed(began, 12*time.Millisecond, 4*minBackoff)
		})
	}
}

// A node that serves probes but redirects acquires is retried with backoff.
func TestDiscoveryBacksOffFromInconsistentNode(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithPatience())
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op != wire.OpAcquire {
				return false
			}
			c.Reply(r, wire.Reply{Status: wire.StatusMoved})
			return true
		})
		ctx, cancel := context.WithCancel(h.Context())
		waiting := h.startAcquire(ctx, "jobs")
		time.Sleep(3 * time.Second)
		if n := h.countRequests(); n < 12 || n > 80 {
			h.Errorf("%d requests in 3 s", n)
		}
		cancel()
		h.checkErr((<-waiting).err, ErrNotAcquired, ErrNoActive, context.Canceled)
	})
}

// A node that answers pings but not the probe is holding requests until it knows the active node.
// The callers' requests may wait there too.
func TestDiscoveryEndsAtNodeThatHoldsRequests(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.dial()
		h.nodes[0].SetHook(func(_ *fakeserver.Conn, r *wire.Request) bool {
			return r.Op == wire.OpRelease || r.Op == wire.OpAcquire
		})
		h.startAcquire(h.Context(), "jobs")
		time.Sleep(time.Second)
		if n := len(h.nodes[0].Requests(wire.OpAcquire)); n != 1 {
			h.Errorf("%d acquires", n)
		}
	})
}

// A probe that could not be sent does not count as pending, so its node is probed again.
func TestDiscoveryRepeatsUnsentProbe(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		n := h.client.pickConn()
		n.mu.Lock()
		n.out = make([]byte, maxOutBytes+1) // as if the socket were stalled
		n.mu.Unlock()
		n.probedAt = h.client.clock.now()
		n.sendProbe(discoveryProbe{}, n.probedAt)
		if n.probedAt != 0 {
			h.Error("the answer is waited for")
		}
	})
}

// A release that was in flight when the active node crashed goes to the next one as soon as that is
// found.
func TestReleaseFollowsFailoverImmediately(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, func(*fakeserver.Conn, *wire.Request) {
			h.net.SetMode(h.addr(0), fakeserver.Refusing)
			h.nodes[1].SetRole(wire.RoleActive, "", "")
			h.nodes[0].CutAll() // last, because the client starts its discovery immediately
		}))
		h.nodes[1].Latency = time.Millisecond // so that the client fully notices n1's crash first
		began := time.Now()
		h.release(l)
		h.checkElapsed(began, 0, minBackoff)
	})
}
