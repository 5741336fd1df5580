package client

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// countDials returns the number of attempts to connect to addr.
func (h *harness) countDials(addr string) (n int) {
	for _, d := range h.net.Dials() {
		if d.Addr == addr {
			n++
		}
	}
	return n
}

// dialFirst is dial with the addresses of the first n nodes only.
func (h *harness) dialFirst(n int, opts ...Option) *Client {
	h.Helper()
	h.client = h.newClient(h.addrs()[:n], opts...)
	synctest.Wait()
	return h.client
}

// The active node is demoted while the client has waiters and idle connections.
func TestFollowsTheActiveNode(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.dial()
		held := h.acquire("jobs")
		var waiters []chan acquireOutcome
		for range 3 {
			waiters = append(waiters, h.startAcquire(context.Background(), "jobs"))
		}
		h.nodes[2].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("n3:7620", "n3")
		synctest.Wait()

		h.release(held)          // on the new active node
		for i := range waiters { // they keep their queue positions
			got := h.awaitNextGrant(waiters[i:]...)
			if got.err != nil {
				h.Fatalf("waiter %d: %v", i, got.err)
			}
			h.release(got.lock)
		}
		for i := range 10 {
			h.acquire(fmt.Sprintf("other %d", i))
		}
		if requests := h.nodes[1].Requests(); len(requests) > 0 {
			h.Errorf("a standby was asked: %v", requests)
		}
		if got := h.client.Status().Active; got != "n3" {
			h.Errorf("active %q", got)
		}
	})
}

func TestRemembersTheActiveNode(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "n2:7620", "n2")
		h.nodes[1].SetRole(wire.RoleStandby, "", "") // promoted below, without notice to the client
		h.dial()
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		for i := range 20 {
			h.acquire(fmt.Sprintf("key %d", i))
		}
		if n := h.client.Status().Counters.Redirects; n > 1 {
			h.Errorf("%d redirects for 20 calls", n)
		}
		if got := h.client.Status().Active; got != "n2" {
			h.Errorf("active %q", got)
		}
	})
}

// No node names the active one. The client recognizes it because it serves a request.
func TestServingNodeIsTakenAsActive(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		for _, s := range h.nodes {
			s.SetRole(wire.RoleStandby, "", "")
		}
		h.dial()
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.release(h.acquire("jobs"))
		if got := h.client.Status().Active; got != "n2" {
			h.Errorf("active %q", got)
		}
	})
}

func TestRedirectDialsUnconfiguredAddress(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dialFirst(1)
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("n2:7620", "n2")
		synctest.Wait()
		l := h.acquire("jobs")
		if len(h.nodes[1].Requests(wire.OpAcquire)) != 1 {
			h.Error("n2 was not asked")
		}
		h.release(l)
		if h.client.Status().Counters.Redirects > 0 {
			h.Error("the push should have saved the redirect")
		}
	})
}

// The welcome names the active node, so a client that knows only a standby needs no redirect.
func TestFollowsActiveNodeNamedInWelcome(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.client = h.newClient([]string{"n2:7620"})
		h.release(h.acquire("jobs"))
		if requests := h.nodes[1].Requests(); len(requests) > 0 {
			h.Errorf("the standby was asked: %v", requests)
		}
	})
}

func TestFollowConfiguredIgnoresRedirectAddress(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dialFirst(1, WithFollow(FollowConfigured))
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("n2:7620", "n2")
		synctest.Wait() // from here on no node gets an acquire
		ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
		defer cancel()
		_, err := h.client.Acquire(ctx, "jobs")
		h.checkErr(err, ErrNoActive, context.DeadlineExceeded)
		if h.countDials("n2:7620") > 0 {
			h.Error("an address that is not configured was dialled")
		}
	})
}

// A client in another network knows the node by a different address than the one it advertises.
func TestRedirectPrefersConfiguredAddress(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.net.Add("localhost:7630", h.nodes[1])
		h.net.Add("localhost:7620", h.nodes[0])
		h.client = h.newClient([]string{"localhost:7620", "localhost:7630"})
		synctest.Wait()
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("n2:7620", "n2")
		h.release(h.acquire("jobs"))
		if n := h.countDials("n2:7620"); n > 0 {
			h.Errorf("n2's own address was dialled %d times", n)
		}
	})
}

func TestUnreachableRedirectFallsBackToConfigured(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "gone:7620", "gone")
		h.nodes[1].SetRole(wire.RoleStandby, "", "")
		h.dial()
		time.Sleep(time.Second)
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		began := time.Now()
		h.release(h.acquire("jobs"))
		h.checkElapsed(began, 0, time.Second)
	})
}

// In a redirect loop, each node gets at most two immediate requests, and then both are probed with
// backoff.
func TestRedirectLoopBacksOff(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "n2:7620", "n2")
		h.nodes[1].SetRole(wire.RoleStandby, "n1:7620", "n1")
		h.dial()
		began := time.Now()
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		h.checkElapsed(began, failoverAllowance, time.Second)

		requests := append(h.nodes[0].Requests(), h.nodes[1].Requests()...)
		at := map[time.Duration]int{}
		for _, r := range requests {
			at[r.At.Sub(began)]++
		}
		if n := len(requests); n < 40 || n > 80 {
			h.Errorf("%d requests in %v", n, failoverAllowance)
		}
		for d, n := range at {
			if n > maxRedirectHops+1 {
				h.Errorf("%d requests at %v", n, d)
			}
		}
		time.Sleep(10 * time.Second) // a TryAcquire leaves nothing to clean up
		if n := len(h.nodes[0].Requests()) + len(h.nodes[1].Requests()); n != len(requests) {
			h.Errorf("%d requests after the error", n-len(requests))
		}
	})
}

// The standby knows of no active node.
func TestRedirectWithoutAddressIsRetried(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.dial()
		waiting := h.startAcquire(context.Background(), "jobs")
		time.Sleep(3 * time.Second)
		if n := len(h.nodes[0].Requests()); n < 12 || n > 22 {
			h.Errorf("%d requests in 3 s, want one every fifth of a second or so", n)
		}
		h.nodes[0].SetRole(wire.RoleActive, "", "")
		if got := <-waiting; got.err != nil {
			h.Error(got.err)
		}
	})
}

// Being queued counts as being served. If the active node then steps down, the search timeout
// starts again.
func TestBeingQueuedResetsSearchTimeout(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.dial()
		other := h.table().Take("jobs", time.Hour)
		waiting := h.startAcquire(context.Background(), "jobs")
		for range 4 {
			time.Sleep(time.Second)
			h.nodes[0].SetRole(wire.RoleActive, "", "")
			time.Sleep(4 * time.Second)
			h.nodes[0].Demote("", "")
		}
		h.nodes[0].SetRole(wire.RoleActive, "", "")
		h.table().End(other, "released")
		if got := <-waiting; got.err != nil {
			h.Error(got.err)
		}
	})
}

func TestErrNoActiveListsTheNodes(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.net.SetMode("n2:7620", fakeserver.Refusing)
		h.dial()
		_, err := h.client.Acquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		for _, want := range []string{`acquire "jobs"`, "n1:7620: a standby", "n2:7620: dial tcp: connection refused"} {
			if !strings.Contains(err.Error(), want) {
				h.Errorf("%q does not say %q", err, want)
			}
		}
	})
}

// A node that is shutting down may briefly respond "unavailable".
func TestUnavailableNodeIsRetried(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(refuseAcquires(wire.CodeUnavailable, 3))
		h.release(h.acquire("jobs"))

		h.nodes[0].SetHook(refuseAcquires(wire.CodeUnavailable, 1<<30))
		began := time.Now()
		_, err := h.client.Acquire(h.Context(), "jobs")
		if err == nil || !strings.Contains(err.Error(), "server error 6 (unavailable): no") {
			h.Errorf("error %v", err)
		}
		h.checkElapsed(began, noActiveTimeout, time.Second)
	})
}

func TestRefusalExplainsATryThatEndsInFlight(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		refuse := refuseAcquires(wire.CodeUnavailable, 1)
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool { return refuse(c, r) || r.Op == wire.OpAcquire })
		ctx, cancel := context.WithTimeout(h.Context(), 500*time.Millisecond)
		defer cancel()
		if _, err := h.client.TryAcquire(ctx, "jobs"); err == nil || !strings.Contains(err.Error(), "(unavailable): no") {
			h.Errorf("error %v", err)
		}
		h.nodes[0].SetHook(nil)
	})
}

// refuseAcquires returns a hook that answers the first n acquires with an error.
func refuseAcquires(code wire.Code, n int) func(c *fakeserver.Conn, r *wire.Request) bool {
	return func(c *fakeserver.Conn, r *wire.Request) bool {
		if r.Op != wire.OpAcquire || n == 0 {
			return false
		}
		n--
		c.Reply(r, wire.Reply{Status: wire.StatusError, Code: code, Message: []byte("no")})
		return true
	}
}
