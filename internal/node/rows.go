package node

import (
	"runtime"

	"holdfast/internal/locks"
)

// Rows iterates over all keys, for listings. Each reads them while the table keeps changing, so a
// key that is added or removed meanwhile may or may not be included.
type Rows struct {
	At    locks.Time // when Node.Rows was called
	Epoch locks.Token
	Seq   uint64

	node *Node
}

// Rows returns an iterator over all keys, with the current time and position.
func (n *Node) Rows() *Rows {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := &Rows{At: n.clock.now(), node: n}
	r.Epoch, r.Seq = n.positionLocked()
	return r
}

const (
	rowsPerLock = 64 // rows read per acquisition of the mutex: a few microseconds

	// rowStride is the distance between chunks that are read consecutively. The table stores keys
	// roughly in insertion order, so in a sequential scan for the newest keys every row would
	// displace an earlier result. With a stride, mostly the rows of the first pass do.
	rowStride = 64 * locks.ScanChunkSize
)

// Each calls visit for every row, in no particular order. Set prefetch if visit will ask for the
// full Row of most keys. visit runs under the node's mutex: it must not block, call the node or
// keep its argument. Scans run one at a time, so that their cost to lock requests does not grow
// with the number of viewers.
func (r *Rows) Each(prefetch bool, visit func(g *locks.KeySummary)) {
	n := r.node
	n.scanMu.Lock()
	defer n.scanMu.Unlock()
	for first := uint32(0); first < rowStride; first += locks.ScanChunkSize {
		for at, more := first, true; more; at += rowStride {
			more = n.scanChunk(at, prefetch, visit)
			runtime.Gosched()
		}
	}
}

// Find calls visit for the row of a key, if it has one, under the same rules as Each.
func (r *Rows) Find(key []byte, visit func(g *locks.KeySummary)) {
	r.node.takeMutexForClient()
	defer r.node.mu.Unlock()
	r.node.table.Summarize(key, visit)
}

// scanChunk visits the rows of the chunk that starts at from, and reports whether more rows follow
// it.
func (n *Node) scanChunk(from uint32, prefetch bool, visit func(g *locks.KeySummary)) (more bool) {
	for at := from; ; {
		at = n.scanRows(at, prefetch, visit)
		if at == 0 || at >= from+locks.ScanChunkSize {
			return at != 0
		}
		n.yieldToWaiters()
	}
}

// yieldToWaiters lets requests that wait for the mutex take it; otherwise they would wake only to
// find it taken again. It yields only if there are any, because yielding every time took longer
// than reading the rows.
func (n *Node) yieldToWaiters() {
	for tries := 0; n.mutexWaiters.Load() > 0 && tries < 10; tries++ {
		runtime.Gosched()
	}
}

func (n *Node) scanRows(from uint32, prefetch bool, visit func(g *locks.KeySummary)) (next uint32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if prefetch {
		n.table.PrefetchRows(from, rowsPerLock)
	}
	return n.table.Scan(from, rowsPerLock, visit)
}
