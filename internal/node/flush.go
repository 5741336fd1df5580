package node

import (
	"context"
	"runtime"
)

// One critical section can have news for thousands of clients: a release grants a key to its shared
// waiters, a commit opens the gate, a change wakes a key's followers, the node steps down. Each costs
// a write or a goroutine's wake-up. The goroutine that ends the section may be a peer link or the
// timer, which must not fall silent for that long, so it leaves most of them to flushBacklog.
//
// There are two queues, so that the response to a request does not wait for the fan-out of another
// key: Node.responses, and Node.fanOut for waiters, followers and pushes.

const (
	// maxInlineFlushes limits a queue's flushes after a critical section to about a millisecond.
	maxInlineFlushes = 64

	// backlogChunk is how many targets flushBacklog takes at a time.
	backlogChunk = 16
)

// flushTarget is a session or a waiting query, as something to flush once the mutex is free.
type flushTarget struct {
	flusher Flusher // immutable; nil if there is nothing to flush
	listed  [2]bool // for each flushQueue: it is in one of its lists; guarded by node.mu
}

// flushQueue holds the targets that await their flush, each at most once.
type flushQueue struct {
	index   int            // into flushTarget.listed
	section []*flushTarget // added in this critical section
	backlog []*flushTarget // left by earlier sections, oldest first
	wake    chan struct{}  // capacity 1: the backlog has grown; nil unless flushBacklog runs
}

// flushQueueFor returns the queue for a response to a request that did not wait, or else for a fan-out.
func (n *Node) flushQueueFor(immediate bool) *flushQueue {
	if immediate {
		return &n.responses
	}
	return &n.fanOut
}

func (q *flushQueue) add(t *flushTarget) {
	if !t.listed[q.index] && t.flusher != nil {
		t.listed[q.index] = true
		q.section = append(q.section, t)
	}
}

// endSection appends to dst the targets that the caller must flush, and moves the others to the
// backlog. It drops skip, which may be nil.
func (q *flushQueue) endSection(dst []*flushTarget, skip *Session) []*flushTarget {
	limit := len(dst) + maxInlineFlushes
	for _, t := range q.section {
		switch {
		case skip != nil && t == &skip.flushTarget:
			t.listed[q.index] = false
		case len(dst) < limit || q.wake == nil:
			t.listed[q.index] = false
			dst = append(dst, t)
		default:
			q.backlog = append(q.backlog, t)
			if len(q.backlog) == 1 {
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
	q.backlog = q.backlog[len(taken):]
	if len(q.backlog) == 0 {
		q.backlog = nil
	}
	return q.backlog != nil
}

// flushBacklog flushes q's backlog until ctx ends, and then all that is left. Between chunks it waits
// for the scheduler and the mutex as a client does. The goroutines that it wakes thus run a few at a
// time, and other requests get between them.
func (n *Node) flushBacklog(ctx context.Context, q *flushQueue) {
	wake := make(chan struct{}, 1)
	n.beginSection()
	q.wake = wake
	scratch := n.finishSectionExcept(nil, nil)
	for {
		select {
		case <-wake:
		case <-ctx.Done():
			n.beginSection()
			q.wake = nil
			q.resume(len(q.backlog))
			n.finishSection()
			return
		}
		n.beginRequestSection()
		if q.resume(backlogChunk) {
			trySignal(wake)
		}
		scratch = n.finishSectionExcept(nil, scratch)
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
