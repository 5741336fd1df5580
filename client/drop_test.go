package client

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// The connections of a crashed node end one after the other, so each repeat is lost too. That
// counts as one drop, and the acquire survives another.
func TestOneCrashCountsAsOneDrop(t *testing.T) {
	for _, addresses := range []int{1, 3} {
		for _, waited := range []time.Duration{time.Millisecond, time.Minute} {
			t.Run(fmt.Sprintf("%d addresses, after %v", addresses, waited), func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					addrs := []string{"n1:7620", "relay2:7620", "relay3:7620"}[:addresses]
					for _, addr := range addrs[1:] {
						h.net.Add(addr, h.nodes[0])
					}
					h.client = h.newClient(addrs)
					other := h.table().Take("jobs", time.Hour)
					waiting := h.startAcquire(context.Background(), "jobs")
					time.Sleep(waited)
					for _, addr := range addrs {
						h.net.SetMode(addr, fakeserver.Refusing)
					}
					for range max(addresses, 2) {
						requests := h.nodes[0].Requests(wire.OpAcquire)
						h.nodes[0].Conns()[requests[len(requests)-1].Conn].Cut()
						time.Sleep(100 * time.Millisecond)
					}
					h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, _ *wire.Request) { c.Cut() }))
					h.net.SetMode(addrs[0], fakeserver.Serving)
					h.table().End(other, "released")
					got := <-waiting
					if got.err != nil {
						h.Fatal(got.err)
					}
					h.release(got.lock)
				})
			})
		}
	}
}

// Every acquire gets its connection cut.
func TestTryGivesUpInACrashLoop(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			inBubble(t, nodes, func(h *harness) {
				var requests atomic.Int64
				h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
					if r.Op != wire.OpAcquire || r.Attempt == wire.AttemptFindOnly {
						return false
					}
					if r.Attempt != wire.AttemptLast { // the cleanup's lookup is no try
						requests.Add(1)
					}
					h.nodes[0].CutAll()
					return true
				})
				h.dial()
				_, err := h.client.TryAcquire(h.Context(), "jobs")
				h.checkErr(err, ErrNoActive)
				if got, want := requests.Load(), int64(1+max(2, nodes)); got != want {
					h.Errorf("%d tries, want %d", got, want)
				}
				if !strings.Contains(err.Error(), "n1:7620: read: ") {
					h.Errorf("%q does not list the nodes", err)
				}
			})
		})
	}
}

// Each connection is replaced before the other one drops.
func TestTryGivesUpIfConnectionsEndInTurn(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpAcquire {
				time.AfterFunc(100*time.Millisecond, c.Cut)
			}
			return r.Op == wire.OpAcquire
		})
		h.dial(WithReconnect(10 * time.Millisecond))
		began := time.Now()
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		h.checkElapsed(began, 300*time.Millisecond, 400*time.Millisecond)
	})
}

// Each crash ends both connections, one after the other. The second counts as one drop too.
func TestEachCrashCountsAsOneDrop(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithReconnect(10 * time.Millisecond))
		other := h.table().Take("jobs", time.Hour)
		waiting := h.startAcquire(context.Background(), "jobs")
		for range 2 {
			h.net.SetMode("n1:7620", fakeserver.Refusing)
			for range 2 {
				time.Sleep(100 * time.Millisecond)
				requests := h.nodes[0].Requests(wire.OpAcquire)
				h.nodes[0].Conns()[requests[len(requests)-1].Conn].Cut()
			}
			h.net.SetMode("n1:7620", fakeserver.Serving)
			time.Sleep(50 * time.Millisecond) // both connections are open again
		}
		h.table().End(other, "released")
		got := <-waiting
		if got.err != nil {
			h.Fatal(got.err)
		}
		h.release(got.lock)
	})
}

// The welcome is slow, so each try uses a connection that was open at the previous drop. Every
// second one was opened after the last drop that counted.
func TestTryGivesUpIfConnectionsOverlap(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithReconnect(10 * time.Millisecond))
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			switch r.Op {
			case wire.OpHello:
				hello := *r
				time.AfterFunc(50*time.Millisecond, func() { c.Answer(&hello) })
			case wire.OpAcquire:
				time.AfterFunc(100*time.Millisecond, c.Cut)
			default:
				return false
			}
			return true
		})
		began := time.Now()
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		h.checkElapsed(began, 550*time.Millisecond, 100*time.Millisecond)
	})
}
