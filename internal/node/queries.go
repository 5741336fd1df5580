package node

import (
	"context"
	"fmt"
	"sync"
)

const (
	// MaxWaitsPerConnection limits the queries of one connection that wait for a change.
	MaxWaitsPerConnection = 1024

	// holderBytes estimates the memory of one element of Holders.List.
	holderBytes = 64
)

// ErrTooManyOnConnection is ErrTooManyQueries for the limit of one connection.
var ErrTooManyOnConnection = fmt.Errorf("pending: this connection has reached its limit of %d holders requests", MaxWaitsPerConnection)

// Queries runs the holders queries of one connection, each on its own goroutine. One change can
// answer all of them, and an answer can be long, so they are sent only as fast as the client reads.
type Queries struct {
	// Immutable after construction.
	node    *Node
	ctx     context.Context
	cancel  context.CancelFunc
	hasRoom func() bool
	memory  *Buffer       // the answers that wait for room
	turn    chan struct{} // capacity 1; full while a goroutine sends, or waits for room
	wrote   chan struct{} // capacity 1

	running sync.WaitGroup

	mu          sync.Mutex // guards the fields below
	pending     int
	unsentBytes int
}

// NewQueries returns an empty set, which must be closed. hasRoom reports whether the connection's
// output can take an answer of any size. For remote and evict, see NewBuffer.
func (n *Node) NewQueries(remote string, hasRoom func() bool, evict func()) *Queries {
	qs := &Queries{node: n, hasRoom: hasRoom, memory: n.NewBuffer(remote, evict), turn: make(chan struct{}, 1), wrote: make(chan struct{}, 1)}
	qs.ctx, qs.cancel = context.WithCancel(context.Background())
	return qs
}

// Start runs q, and later calls send with the results of Node.Holders, unless Close comes first.
// It fails with ErrTooManyOnConnection. Only one goroutine may call it.
func (qs *Queries) Start(q HoldersQuery, send func(*Holders, error)) error {
	pending := qs.add(1, 0)
	if pending > pendingPerWait*MaxWaitsPerConnection {
		qs.add(-1, 0)
		qs.node.NoteLimit(LimitPending, q.Remote)
		return ErrTooManyOnConnection
	}
	q.connectionIsFull = pending > MaxWaitsPerConnection
	qs.running.Go(func() {
		answer, err := qs.node.Holders(qs.ctx, q)
		bytes := cap(answer.List) * holderBytes
		qs.add(0, bytes)
		qs.turn <- struct{}{}
		defer func() { <-qs.turn }()
		if qs.awaitRoom() {
			qs.add(-1, -bytes) // before the client can send its next query
			send(&answer, err)
		}
	})
	return nil
}

// add changes the totals, and returns the number of pending queries.
func (qs *Queries) add(queries, bytes int) int {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.pending += queries
	qs.unsentBytes += bytes
	qs.memory.Set(qs.unsentBytes)
	return qs.pending
}

// awaitRoom returns false if Close comes first.
func (qs *Queries) awaitRoom() bool {
	for qs.ctx.Err() == nil && !qs.hasRoom() {
		select {
		case <-qs.wrote:
		case <-qs.ctx.Done():
		}
	}
	return qs.ctx.Err() == nil
}

// Wrote reports that the connection's output has shrunk. It does not block, and qs may be nil.
func (qs *Queries) Wrote() {
	if qs != nil {
		trySignal(qs.wrote)
	}
}

// Close abandons the pending queries, and waits for their goroutines. qs may be nil.
func (qs *Queries) Close() {
	if qs != nil {
		qs.cancel()
		qs.running.Wait()
		qs.memory.Close()
	}
}
