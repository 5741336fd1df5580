package client

import (
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// checkTryFails checks that a try fails for lack of an active node, and when.
func (h *harness) checkTryFails(after, slack time.Duration) {
	h.Helper()
	began := time.Now()
	_, err := h.client.TryAcquire(h.Context(), "jobs")
	h.checkErr(err, ErrNoActive)
	h.checkElapsed(began, after, slack)
}

func TestFailoverTimeCountsOnce(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		h.nodes[1].SetRole(wire.RoleStandby, "", "")
		h.crash(0)
		time.Sleep(2 * time.Second)
		h.checkTryFails(failoverAllowance-2*time.Second, 0)
		h.checkTryFails(freshAttemptTime, 0)

		began := time.Now()
		_, err := h.client.TryAcquireEach(h.Context(), []string{"a", "b"})
		h.checkErr(err, ErrNoActive)
		h.checkElapsed(began, freshAttemptTime, 0)

		began = time.Now()
		_, err = h.client.AcquireAll(h.Context(), []string{"a", "b"})
		h.checkErr(err, ErrNoActive)
		h.checkElapsed(began, noActiveTimeout, 0)
	})
}

// Two standbys name each other.
func TestRefutedRedirectBeginsNoOutage(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		h.nodes[0].Demote("n2:7620", "n2")
		h.checkTryFails(failoverAllowance, 0)
		h.checkTryFails(freshAttemptTime, 0)
	})
}

func TestTryGivesUpOnANodeThatServesOnlyProbes(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpAcquire {
				c.Reply(r, wire.Reply{Status: wire.StatusMoved})
			}
			return r.Op == wire.OpAcquire
		})
		defer time.AfterFunc(time.Minute, func() { h.client.Close() }).Stop()
		h.checkTryFails(failoverAllowance, maxBackoff*6/5)
	})
}

// The node that is down fails its attempts long before the distant one responds.
func TestTryFindsADistantNodeThatIsBack(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].Latency = 600 * time.Millisecond
		h.net.SetMode("n2:7620", fakeserver.Refusing)
		h.dial(WithReconnect(time.Hour))
		h.acquire("before")
		h.crash(0)
		time.Sleep(time.Minute)
		h.checkTryFails(0, minRedialInterval)
		time.Sleep(time.Millisecond)
		h.net.SetMode("n1:7620", fakeserver.Serving)
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err)
	})
}

func TestTriesShareAttemptsThatHang(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.net.SetMode("n1:7620", fakeserver.Dropping)
		h.nodes[0].CutAll()
		time.Sleep(failoverAllowance)
		before := h.countDials("n1:7620")
		for range 100 {
			go h.checkTryFails(0, freshAttemptTime)
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(freshAttemptTime)
		if dials := h.countDials("n1:7620") - before; dials > 25 {
			h.Errorf("%d dials in 10 s", dials)
		}
		h.net.SetMode("n1:7620", fakeserver.Serving)
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err)
	})
}

func TestWaitForSeveralKeysOutlastsAnOutage(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		other := h.table().Take("a", time.Hour)
		done := make(chan error)
		go func() {
			_, err := h.client.AcquireAll(h.Context(), []string{"a", "b"}, WithWait(time.Hour))
			done <- err
		}()
		time.Sleep(time.Second)
		end := outages["down"](h)
		time.Sleep(time.Minute)
		end()
		h.table().End(other, "released")
		h.checkErr(<-done)
	})
}
