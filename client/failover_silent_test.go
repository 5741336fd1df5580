package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// silentFailoverLimit is how soon after the active node is partitioned the client must recover. The
// cluster needs one second of it.
const silentFailoverLimit = 1600 * time.Millisecond

// The active node is partitioned, and another takes over a second later. Each kind of request finds
// the new node soon after.
func TestSilentFailoverIsDetectedQuickly(t *testing.T) {
	does := map[string]func(h *harness, l *Lock) error{
		"acquire": func(h *harness, _ *Lock) error {
			_, err := h.client.Acquire(h.Context(), "fresh")
			return err
		},
		"release": func(_ *harness, l *Lock) error { return l.Release(context.Background()) },
		"extend":  func(h *harness, l *Lock) error { return l.Extend(h.Context(), time.Minute) },
	}
	for name, do := range does {
		t.Run(name, func(t *testing.T) {
			for quiet := time.Duration(0); quiet < 6*time.Second; quiet += 350 * time.Millisecond {
				inBubble(t, 3, func(h *harness) {
					h.dial()
					l := h.acquire("held", WithLease(time.Minute))
					time.Sleep(quiet)
					h.partition(0)
					began := time.Now()
					done := make(chan error, 1)
					go func() { done <- do(h, l) }()
					h.failOverFrom(0, 1)
					if err := <-done; err != nil {
						h.Error(err)
					}
					h.checkElapsed(began, time.Second, silentFailoverLimit-time.Second)
				})
			}
		})
	}
}

// However long before the acquire the last response came, the grant follows the election by one probe interval at most.
func TestAcquireFollowsTheElection(t *testing.T) {
	for quiet := time.Duration(0); quiet < 1200*time.Millisecond; quiet += 50 * time.Millisecond {
		inBubble(t, 3, func(h *harness) {
			h.dial()
			h.acquire("held")
			time.Sleep(quiet)
			h.partition(0)
			began := time.Now()
			waiting := h.startAcquire(h.Context(), "fresh")
			h.failOverFrom(0, 1)
			h.checkErr((<-waiting).err)
			h.checkElapsed(began, time.Second, 110*time.Millisecond)
		})
	}
}

// A waiter moves to the new node just as quickly, although it expects no response.
func TestSilentFailoverMovesWaiters(t *testing.T) {
	for quiet := time.Duration(0); quiet < 3*time.Second; quiet += 350 * time.Millisecond {
		inBubble(t, 2, func(h *harness) {
			h.dial()
			other := h.table().Take("jobs", time.Hour)
			waiting := h.startAcquire(h.Context(), "jobs")
			time.Sleep(quiet)
			h.partition(0)
			began := time.Now()
			h.failOverFrom(0, 1)
			time.Sleep(time.Until(began.Add(silentFailoverLimit)))
			h.table().End(other, "released")
			synctest.Wait()
			select {
			case got := <-waiting:
				if got.err != nil {
					h.Error(got.err)
				}
			default:
				h.Errorf("%v of quiet: it still waits at the old active", quiet)
			}
		})
	}
}

// The client has two connections to the silent node, and must leave both.
func TestSilentFailoverLeavesBothConnections(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dialFirst(1)
		h.nodes[0].Demote("n2:7620", "n2") // makes the client connect to n2 as well
		synctest.Wait()
		h.switchOver(1, 0)
		time.Sleep(time.Second)
		other := h.table().Take("jobs", time.Hour)
		waiting := []chan acquireOutcome{h.startAcquire(h.Context(), "jobs"), h.startAcquire(h.Context(), "jobs")}
		h.partition(0)
		began := time.Now()
		h.failOverFrom(0, 1)
		time.Sleep(time.Until(began.Add(silentFailoverLimit)))
		h.table().End(other, "released")
		for _, ch := range waiting {
			h.release((<-ch).lock)
		}
		h.checkElapsed(began, 0, silentFailoverLimit)
	})
}

// The client stays with an active node that is merely slow.
func TestSlowActiveNodeIsKept(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.nodes[0].Latency = 700 * time.Millisecond
		h.dial()
		time.Sleep(3 * time.Second)
		for range 20 {
			h.release(h.acquire("jobs"))
		}
		if len(h.nodes[1].Requests(wire.OpRelease)) == 0 {
			h.Error("the others were not asked: the test is worthless")
		}
		if n := len(h.net.Dials()); n != 3 || h.client.Status().Active != "n1" {
			h.Errorf("%d connections were made, the active is %q", n, h.client.Status().Active)
		}
	})
}

// In a split brain both sides serve, and each knows only its own grants. The client stays with the
// first side when the other becomes reachable, unless the first falls silent.
func TestSplitBrainKeepsFirstActiveNode(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[1].Table = fakeserver.NewTable()
		h.net.SetMode(h.addr(1), fakeserver.Refusing)
		h.dial()
		l := h.acquire("jobs")
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.net.SetMode(h.addr(1), fakeserver.Serving)
		time.Sleep(5 * time.Second)
		if n := len(h.nodes[1].Conns()); n != 1 {
			h.Fatalf("%d connections to the other side: the test is worthless", n)
		}
		h.release(l)
		h.release(h.acquire("jobs"))
		if n := len(h.nodes[1].Requests(wire.OpAcquire)); n != 0 {
			h.Errorf("%d locks were asked for on the other side", n)
		}
		h.partition(0)
		began := time.Now()
		h.release(h.acquire("jobs"))
		h.checkElapsed(began, 0, silentFailoverLimit)
	})
}
