package node

import (
	"container/list"
	"io"
	"sync"
	"sync/atomic"
)

const (
	defaultBufferBytes = 512 << 20

	// FreeBufferBytes is what a Buffer holds without counting. The limit on connections covers
	// it, and a client that stays below it is never disconnected for what others hold.
	FreeBufferBytes = 16 << 10
)

// bufferBudget limits the memory that all connections together hold for their clients: unread
// responses and incomplete requests. Above the limit it evicts the buffers that have been large
// for longest. Refusing the newest instead would let stalled clients lock out those that read.
type bufferBudget struct {
	mu    sync.Mutex // guards what follows; taken last, under any other
	used  int64
	large list.List // of *Buffer, oldest first
}

// Buffer accounts for memory that is held for one client. Any goroutine may call Set, under any lock.
type Buffer struct {
	// Static after construction.
	node   *Node
	remote string
	evict  func()

	counted atomic.Bool // it is in the budget's list; set under its mutex

	// Guarded by the budget's mutex.
	bytes   int64
	entry   *list.Element
	closed  bool
	evicted bool // and not logged yet
}

// NewBuffer returns an empty account, which must be closed. evict must disconnect the client
// without blocking or taking a lock. It is called at most once, and not after Close has returned.
func (n *Node) NewBuffer(remote string, evict func()) *Buffer {
	return &Buffer{node: n, remote: remote, evict: evict}
}

// BufferBytes is the limit on all Buffers together.
func (n *Node) BufferBytes() int64 { return n.cfg.BufferBytes }

// Set records how much the buffer holds now. The last buffer is never evicted: each has a limit
// of its own, and a response that is larger than a small budget must still be deliverable.
func (b *Buffer) Set(bytes int) {
	if bytes <= FreeBufferBytes && !b.counted.Load() {
		return
	}
	all := &b.node.buffers
	all.mu.Lock()
	defer all.mu.Unlock()
	if bytes <= FreeBufferBytes || b.closed {
		all.removeLocked(b)
		return
	}
	if b.entry == nil {
		b.entry = all.large.PushBack(b)
		b.counted.Store(true)
	}
	all.used += int64(bytes) - b.bytes
	b.bytes = int64(bytes)
	for all.used > b.node.cfg.BufferBytes && all.large.Len() > 1 {
		oldest := all.large.Front().Value.(*Buffer)
		all.removeLocked(oldest)
		oldest.closed, oldest.evicted = true, true
		b.node.NoteLimit(LimitBuffers, oldest.remote)
		oldest.evict()
	}
}

// Close releases the buffer's share for good. It logs an eviction, which the client
// cannot be told of, so it must not be called under the node's mutex.
func (b *Buffer) Close() {
	all := &b.node.buffers
	all.mu.Lock()
	all.removeLocked(b)
	evicted := b.evicted
	b.closed, b.evicted = true, false
	all.mu.Unlock()
	if evicted {
		b.node.log.Warn("slow client disconnected", "event", "limit", "remote", b.remote, "reason", "the node's buffers are full", "setting", LimitBuffers.Setting())
	}
}

func (all *bufferBudget) removeLocked(b *Buffer) {
	if b.entry != nil {
		all.large.Remove(b.entry)
		all.used -= b.bytes
		b.entry, b.bytes = nil, 0
		b.counted.Store(false)
	}
}

// Reader returns a reader that sets the buffer to base plus the memory for what was read from r.
func (b *Buffer) Reader(r io.Reader, base int) io.Reader { return &countingReader{r, b, base} }

type countingReader struct {
	from   io.Reader
	buffer *Buffer
	bytes  int
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.bytes += 2 * n // the caller's buffer grows by doubling
	r.buffer.Set(r.bytes)
	return n, err
}
