package client

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// The active node stops responding to this client, and another node becomes active.
func TestPingsDetectHalfOpenConnections(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial(WithPing(2*time.Second, 2*time.Second))
		time.Sleep(time.Minute)
		if n := len(h.net.Dials()); n != 2 {
			h.Fatalf("%d connections were made on a healthy network", n)
		}
		h.nodes[0].SetHook(func(*fakeserver.Conn, *wire.Request) bool { return true })
		h.net.SetMode("n1:7620", fakeserver.Dropping)
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		began := time.Now()
		l := h.acquire("jobs") // first sent on the dead connection
		h.checkElapsed(began, 0, 4100*time.Millisecond)
		h.release(l)
	})
}

func TestLongWaitKeepsConnection(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", 4*time.Hour)
		h.startAcquire(h.Context(), "jobs")
		time.Sleep(3 * time.Hour)
		if n := len(h.net.Dials()); n != 2 {
			h.Errorf("%d connections were made in three quiet hours", n)
		}
		if h.table().Waiting("jobs") != 1 {
			h.Error("the waiter is gone")
		}
	})
}

// Any response within the ping timeout keeps the connection, however slow.
func TestSlowResponsesKeepConnection(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 1400 * time.Millisecond
		h.dial()
		time.Sleep(time.Hour)
		if n := len(h.net.Dials()); n != 2 {
			h.Errorf("%d connections were made", n)
		}
	})
}

func TestIdleConnectionPingInterval(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		time.Sleep(time.Minute + time.Second)
		synctest.Wait()
		if n := len(h.nodes[0].Requests(wire.OpPing)); n != 24 {
			h.Errorf("%d pings in a minute on two connections, want one every 5 s on each", n)
		}
	})
}

// The first ping is early, so that the other nodes are probed as soon as one of them can be active.
func TestOnlyTheFirstPingOfAWaitIsEarly(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		began := time.Now()
		h.startAcquire(h.Context(), "jobs")
		time.Sleep(3 * time.Second)
		h.checkSentAt(wire.OpPing, began, 750, 1750, 2750)
	})
}

// A ping from the node is a challenge, which is echoed at once on the same connection.
func TestChallengeIsEchoed(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].Conns()[0].Send(wire.Reply{Op: wire.OpPing})
		synctest.Wait()
		if pings := h.nodes[0].Requests(wire.OpPing); len(pings) != 1 || pings[0].Flags != wire.FlagEcho {
			h.Errorf("pings: %v, want one echo", pings)
		}
		time.Sleep(time.Second)
		if n := len(h.net.Dials()); n != 2 {
			h.Errorf("%d connections were made", n)
		}
	})
}

// A silent connection is closed exactly at the ping timeout, whether that is shorter or longer than
// the silence after which other nodes are probed.
func TestPingTimeoutIsExact(t *testing.T) {
	const interval = 5 * time.Second
	for _, timeout := range []time.Duration{silenceBeforeProbing / 2, silenceBeforeProbing, 3*silenceBeforeProbing + time.Millisecond} {
		inBubble(t, 1, func(h *harness) {
			h.dial(WithPing(interval, timeout))
			silent := h.nodes[0].Conns()[0]
			silent.Mute()
			time.Sleep(interval + timeout - time.Nanosecond)
			synctest.Wait()
			before := silent.Alive()
			time.Sleep(time.Nanosecond)
			synctest.Wait()
			if !before || silent.Alive() {
				h.Errorf("timeout %v: open just before it: %v, and at it: %v", timeout, before, silent.Alive())
			}
		})
	}
}
