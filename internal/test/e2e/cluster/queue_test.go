//go:build linux

package cluster

import (
	"crypto/rand"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// longQueue is a set of waiters on one key, each with a ticket, spread over several connections.
// The queue order is known, because each batch is sent only after the server has read the previous
// one.
type longQueue struct {
	key     string
	tickets []wire.Ticket
	conns   []*harness.Pipeline

	mu         sync.Mutex // guards the fields below
	tokens     []uint64   // by waiter; 0 = not granted yet
	remaining  int
	unexpected []wire.Reply // unexpected responses
	allGranted chan struct{}
}

// The queue is longer than any client would pipeline. The key is a semaphore with 100 slots, so
// that the queue drains with many round trips in flight.
const (
	longQueueWaiters = 100_000
	longQueueConns   = 4
	acquireBatchSize = 5_000
	longQueueSlots   = 100
	firstBatchID     = 1 << 20 // above the IDs that a Pipeline assigns
	longQueueKey     = "crowded"
)

func newLongQueue() *longQueue {
	q := &longQueue{key: longQueueKey, tickets: make([]wire.Ticket, longQueueWaiters), tokens: make([]uint64, longQueueWaiters), remaining: longQueueWaiters, allGranted: make(chan struct{})}
	for i := range q.tickets {
		rand.Read(q.tickets[i][:])
	}
	return q
}

// connect opens the connections to a node.
func (q *longQueue) connect(n *node) {
	n.t.Helper()
	q.conns = nil
	for range longQueueConns {
		var c *harness.Pipeline
		c, err := n.cluster.openConn(n.nativeAddr(), harness.Timeout, func(r wire.Reply) { q.handleReply(c, r) })
		if err != nil {
			n.t.Fatalf("connect to %s: %v", n.name, err)
		}
		n.t.Cleanup(c.Close)
		q.conns = append(q.conns, c)
	}
}

// sendAcquires sends all acquires in batches, round-robin over the connections.
func (q *longQueue) sendAcquires(n *node, flags wire.Flags) {
	n.t.Helper()
	var out []byte
	for first := 0; first < longQueueWaiters; first += acquireBatchSize {
		c := q.conns[first/acquireBatchSize%longQueueConns]
		out = out[:0]
		for i := first; i < first+acquireBatchSize; i++ {
			r := harness.Acquire(q.key, longLease)
			r.ID, r.Slots, r.Ticket, r.Flags = firstBatchID+uint32(i), longQueueSlots, q.tickets[i], flags
			out = wire.AppendRequest(out, &r)
		}
		if err := c.Write(out); err != nil {
			n.t.Fatal(err)
		}
		n.expectStatus(c, wire.Request{Op: wire.OpPing}, wire.StatusPong)
	}
}

// handleReply records a grant and releases it immediately.
func (q *longQueue) handleReply(c *harness.Pipeline, r wire.Reply) {
	if r.Op == wire.OpRelease && r.Status == wire.StatusReleased {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	i := int(r.ID) - firstBatchID
	if r.Op != wire.OpAcquire || r.Status != wire.StatusGranted || i < 0 || i >= longQueueWaiters || q.tokens[i] != 0 {
		if r.Status != wire.StatusMoved {
			q.unexpected = append(q.unexpected, r)
		}
		return
	}
	q.tokens[i] = r.Token
	free := harness.Release(q.key, r.Token)
	free.ID = r.ID
	_ = c.Write(wire.AppendRequest(nil, &free)) // if this fails, the queue stalls and the test times out
	if q.remaining--; q.remaining == 0 {
		close(q.allGranted)
	}
}

// awaitGrants returns how many waiters are left when the queue is empty or has stalled. How long it
// takes to drain depends on the machine's load.
func (q *longQueue) awaitGrants() int {
	for before := longQueueWaiters; ; {
		select {
		case <-q.allGranted:
			return 0
		case <-time.After(harness.Timeout):
		}
		q.mu.Lock()
		left := q.remaining
		q.mu.Unlock()
		if before-left < acquireBatchSize {
			return left
		}
		before = left
	}
}

// 100,000 clients are waiting for one key when the active node dies. All keep their queue
// positions.
func TestLongQueueSurvivesAFailover(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	var holders []wire.Request // releases for the initial holders
	c := n1.mustDial()
	for range longQueueSlots {
		r := harness.Try(longQueueKey, longLease)
		r.Slots = longQueueSlots
		holders = append(holders, harness.Release(longQueueKey, n1.expectStatus(c, r, wire.StatusGranted).Token))
	}
	q := newLongQueue()
	q.connect(n1)
	q.sendAcquires(n1, 0)
	if st := n1.state(); st.Waiters != longQueueWaiters {
		t.Fatalf("%d waiters, want %d", st.Waiters, longQueueWaiters)
	}
	s.awaitReplicated(n1)
	began := time.Now()
	n1.kill()
	n2.awaitRole("active")
	q.connect(n2)
	q.sendAcquires(n2, wire.FlagRetry)
	t.Logf("all waiters reattached to the new active node within %v", time.Since(began))
	if st := n2.state(); st.Waiters != longQueueWaiters {
		t.Errorf("%d waiters after the failover, want %d", st.Waiters, longQueueWaiters)
	}
	c = n2.mustDial()
	for _, r := range holders {
		n2.expectStatus(c, r, wire.StatusReleased)
	}
	released := time.Now()
	if left := q.awaitGrants(); left > 0 {
		t.Errorf("%d were never served", left)
	}
	harness.AtMost(t, "draining the queue", time.Since(released), 2*harness.Timeout)
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.unexpected) > 0 {
		t.Errorf("%d unexpected responses, the first %c %c %s", len(q.unexpected), q.unexpected[0].Op, q.unexpected[0].Status, q.unexpected[0].Message)
	}
	if !slices.IsSorted(q.tokens) {
		for i := 1; i < longQueueWaiters; i++ {
			if q.tokens[i] < q.tokens[i-1] {
				t.Fatalf("waiter %d has token %d, the one before it %d", i, q.tokens[i], q.tokens[i-1])
			}
		}
	}
}
