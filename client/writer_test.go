package client

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"holdfast/wire"
)

const burstCallers = 20

// countingConn counts the writes to a connection.
type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

// useOneProcessor makes a yield run the other callers, however busy the machine is.
func useOneProcessor(t *testing.T) {
	previous := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(previous) })
}

// acquireBurst starts callers at once, each on a new key, and returns how many of their requests
// each of the two connections carried.
func (h *harness) acquireBurst(callers int) (perConn [2]int) {
	earlier := len(h.nodes[0].Requests(wire.OpAcquire))
	for i := range callers {
		go h.client.Acquire(h.Context(), fmt.Sprint("key ", earlier+i))
	}
	synctest.Wait()
	for _, r := range h.nodes[0].Requests(wire.OpAcquire)[earlier:] {
		perConn[r.Conn]++
	}
	if perConn[0]+perConn[1] != callers {
		h.Fatalf("requests per connection: %v, want %d in all", perConn, callers)
	}
	return perConn
}

// Strict round robin needs at least two writes for every burst. One is the best case: the scheduler
// sometimes resumes the writer before the other callers, and often under the race detector.
func TestConcurrentRequestsShareAWrite(t *testing.T) {
	useOneProcessor(t)
	inBubble(t, 1, func(h *harness) {
		var writes atomic.Int64
		h.dial(WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := h.net.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return countingConn{nc, &writes}, nil
		}))
		const bursts = 100
		var inOneWrite [2]int
		for range bursts {
			writes.Store(0)
			if perConn := h.acquireBurst(burstCallers); writes.Load() == 1 {
				inOneWrite[perConn[1]/burstCallers]++
			}
		}
		if min(inOneWrite[0], inOneWrite[1]) < bursts/20 {
			h.Errorf("of %d bursts, those in one write, per connection: %v", bursts, inOneWrite)
		}
	})
}

func TestStalledConnectionAttractsNoRequests(t *testing.T) {
	useOneProcessor(t)
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].Conns()[0].Mute()
		for unanswered := 0; unanswered <= maxUnansweredWrites; {
			unanswered += h.acquireBurst(1)[0]
		}
		for range 50 {
			if perConn := h.acquireBurst(burstCallers); perConn[0] > burstCallers/2 {
				h.Fatalf("requests per connection: %v; the first is stalled", perConn)
			}
		}
	})
}

func TestFullBatchAttractsNoRequests(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		n := c.pickConn()
		n.mu.Lock()
		defer n.unlockAndWriteNow()
		c.gathering.Store(n)
		for len(n.out) < flushThresholdBytes {
			if c.pickConn() != n {
				h.Fatalf("a request did not join a batch of %d bytes", len(n.out))
			}
			cl := c.calls.get("")
			cl.handler = ignoreResult{}
			if err := n.enqueueLocked(cl, &wire.Request{Op: wire.OpPing}, c.clock.now()); err != nil {
				h.Fatal(err)
			}
		}
		if c.pickConn() == n {
			h.Error("a request joined a full batch")
		}
	})
}
