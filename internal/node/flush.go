package node

import (
	"context"
	"runtime"
)

// One critical section can have news for thousands of clients: a release grants a key to its shared
// waiters, a commit opens the gate, a change wakes a key's followers, the node steps down. Each costs
// a write or a goroutine's wake-up. The goroutine that ends the section may be a peer link or the
// timer, which must not fall silent for that long, so it leaves most of them to flushBacklog.

const (
	// maxInlineFlushes limits the flushes that follow a critical section to about a millisecond.
	maxInlineFlushes = 64

	// backlogChunk is how many targets flushBacklog takes at a time.
	backlogChunk = 16
)

// flushTarget is a session or a waiting query, as something to flush once the mutex is free.
type flushTarget struct {
	flusher Flusher // immutable; nil if there is nothing to flush
	listed  bool    // it is in one of the lists of flushQueue; guarded by node.mu
}

// flushQueue holds the targets that await their flush, each at most once.
type flushQueue struct {
	section []*flushTarget // added in this critical section
	backlog []*flushTarget // left by earlier sections, oldest first
	wake    chan struct{}  // capacity 1: the backlog has grown; nil unless flushBacklog runs
}

func (q *flushQueue) add(t *flushTarget) {
	if !t.listed && t.flusher != nil {
		t.listed = true
		q.section = append(q.section, t)
	}
}

// endSection appends to dst the targets that the caller must flush, and moves the others to the
// backlog. It drops skip, which may be nil.
func (q *flushQueue) endSection(dst []*flushTarget, skip *Session) []*flushTarget {
	for _, t := range q.section {
		switch {
		case skip != nil && t == &skip.flushTarget:
			t.listed = false
		case len(dst) < maxInlineFlushes || q.wake == nil:
			t.listed = false
			dst = append(dst, t)
		default:
			if q.backlog = append(q.backlog, t); len(q.backlog) == 1 {
				trySignal(q.wake)
			}
		}
	}
	clear(q.section)
	q.section = q.section[:0]
	return dst
}

// resume moves the oldest targets of the backlog, at most limit, to the current section. It reports
// whether any remain.
func (q *flushQueue) resume(limit int) (more bool) {
	taken := q.backlog[:min(limit, len(q.backlog))]
	q.section = append(q.section, taken...)
	clear(taken)
	if q.backlog = q.backlog[len(taken):]; len(q.backlog) == 0 {
		q.backlog = nil
	}
	return q.backlog != nil
}

// flushBacklog flushes the backlog until ctx ends, and then all that is left. Between chunks it waits
// for the scheduler and the mutex as a client does. The goroutines that it wakes thus run a few at a
// time, and other requests get between them.
func (n *Node) flushBacklog(ctx context.Context) {
	wake := make(chan struct{}, 1)
	n.lock()
	n.flushes.wake = wake
	scratch := n.unlock(nil, nil)
	for {
		select {
		case <-wake:
		case <-ctx.Done():
			n.lock()
			n.flushes.wake = nil
			n.flushes.resume(len(n.flushes.backlog))
			n.unlock(nil, nil)
			return
		}
		n.lockForRequest()
		if n.flushes.resume(backlogChunk) {
			trySignal(wake)
		}
		scratch = n.unlock(nil, scratch)
		runtime.Gosched()
	}
}

// trySignal fills a channel of capacity 1, unless it is full.
func trySignal(slot chan<- struct{}) {
	select {
	case slot <- struct{}{}:
	default:
	}
}
