package locks

// deadlineQueue is a priority queue of the times at which claims expire.
//
// Deadlines are ordered by time, then holders before waiters (so that an expiring lease can still
// serve a wait that ends at the same time), then by the order in which they were set.
//
// Most deadlines are set in that order already, because most leases have the same length. So they
// are appended to sorted chains, linked through the claims, and only the head of each chain is in a
// 4-ary heap, whose root is the next deadline. A deadline that fits at the end of no open chain
// starts a new one. With every deadline in the heap, removals would take a tenth of a busy server's
// time. The heap is stored in pages, so that growing it copies nothing.
type deadlineQueue struct {
	pages      []*deadlinePage
	heapLen    uint32      // number of deadlines in the heap
	lastSeq    uint32      // sequence number of the deadline set last
	chainTails [4]deadline // last deadline of each open chain; claimID 0 marks a free slot
}

type deadline struct {
	sortKey int64 // 2 × time, plus 1 for a waiter
	seq     uint32
	claimID uint32 // the claim's ID
}

type deadlinePage [chunkSize]deadline

func (a *deadline) before(b *deadline) bool {
	if a.sortKey != b.sortKey {
		return a.sortKey < b.sortKey
	}
	return int32(a.seq-b.seq) < 0 // seq may wrap around
}

// heapOffset shifts heap indexes so that the four children of a node start at a multiple of four
// and share one CPU cache line.
const heapOffset = 3

func (h *deadlineQueue) slot(i uint32) *deadline {
	i += heapOffset
	return &h.pages[i>>chunkBits][i&chunkMask]
}

// siblings returns the four heap slots that start at index i, which must be a first child.
func (h *deadlineQueue) siblings(i uint32) *[4]deadline {
	i += heapOffset
	at := i & chunkMask
	return (*[4]deadline)(h.pages[i>>chunkBits][at : at+4])
}

// earliest returns the time of the first deadline, or Never.
func (h *deadlineQueue) earliest() Time {
	if h.heapLen == 0 {
		return Never
	}
	return Time(h.slot(0).sortKey >> 1)
}

// chainTailFor returns the chain tail to which a deadline with that sort key should be appended: the
// latest tail that is not after it. If all tails are after it, chainTailFor returns the latest, whose
// slot a new chain will take.
func (h *deadlineQueue) chainTailFor(sortKey int64) *deadline {
	best := &h.chainTails[0]
	for i := 1; i < len(h.chainTails); i++ {
		d := &h.chainTails[i]
		switch {
		case d.sortKey > sortKey && best.sortKey <= sortKey: // best can be appended to, and d cannot
		case d.sortKey > best.sortKey || (d.sortKey <= sortKey && best.sortKey > sortKey):
			best = d
		}
	}
	return best
}

// asDeadline returns the queue element for c, whose ID is id. c must have a deadline.
func (c *claim) asDeadline(id uint32) deadline {
	d := deadline{sortKey: int64(c.expiresAt()) << 1, seq: c.deadlineSeq, claimID: id}
	if c.state == waiting {
		d.sortKey++
	}
	return d
}

func (t *Table) deadlineOf(id uint32) deadline { return t.claims.at(id).asDeadline(id) }

// isScheduled reports whether c is in the deadline queue.
func (c *claim) isScheduled() bool { return c.heapPos != 0 || c.chainPrev != 0 }

// setDeadline schedules the claim's expiry after all equal deadlines, or unschedules it if it never
// expires.
func (t *Table) setDeadline(id uint32) {
	h, c := &t.deadlines, t.claims.at(id)
	if c.isScheduled() {
		t.clearDeadline(id)
	}
	if c.expiresAt() == Never {
		return
	}
	h.lastSeq++
	c.deadlineSeq = h.lastSeq
	d := c.asDeadline(id)
	last := h.chainTailFor(d.sortKey)
	if last.claimID != 0 && last.sortKey <= d.sortKey {
		c.chainPrev = last.claimID
		t.claims.at(last.claimID).chainNext = id
	} else {
		t.heapPush(d)
	}
	*last = d
}

// updateDeadline reschedules a claim if its expiry time differs from before. Otherwise the claim
// keeps its order among equal deadlines.
func (t *Table) updateDeadline(id uint32, before Time) {
	if t.claims.at(id).expiresAt() != before {
		t.setDeadline(id)
	}
}

func (t *Table) clearDeadline(id uint32) {
	c := t.claims.at(id)
	if !c.isScheduled() {
		return
	}
	if c.chainNext != 0 {
		t.claims.at(c.chainNext).chainPrev = c.chainPrev
	} else {
		t.replaceChainTail(id, c.chainPrev)
	}
	switch {
	case c.chainPrev != 0:
		t.claims.at(c.chainPrev).chainNext = c.chainNext
	case c.chainNext != 0:
		t.siftDown(c.heapPos-1, t.deadlineOf(c.chainNext))
	default:
		t.heapRemove(c.heapPos - 1)
	}
	c.heapPos = 0
	c.chainPrev = 0
	c.chainNext = 0
}

// replaceChainTail makes claim last (0 = none) the tail of the open chain that ended with claim id.
func (t *Table) replaceChainTail(id, last uint32) {
	for i := range t.deadlines.chainTails {
		d := &t.deadlines.chainTails[i]
		if d.claimID != id {
			continue
		}
		*d = deadline{}
		if last != 0 {
			*d = t.deadlineOf(last)
		}
	}
}

func (t *Table) heapPush(d deadline) {
	h := &t.deadlines
	i := h.heapLen
	if int((i+heapOffset)>>chunkBits) == len(h.pages) {
		h.pages = append(h.pages, &deadlinePage{})
	}
	h.heapLen++
	t.siftDown(t.siftUp(i, d), d)
}

// heapRemove removes the deadline at heap index i.
func (t *Table) heapRemove(i uint32) {
	h := &t.deadlines
	h.heapLen--
	if i != h.heapLen {
		last := *h.slot(h.heapLen)
		t.siftDown(t.siftUp(i, last), last)
	}
	if pages := int((h.heapLen+heapOffset)>>chunkBits) + 1; len(h.pages) > pages+1 {
		h.pages[len(h.pages)-1] = nil
		h.pages = h.pages[:len(h.pages)-1]
	}
}

// siftUp returns the heap index for d at or above i, moving later deadlines down. It does not store
// d.
func (t *Table) siftUp(i uint32, d deadline) uint32 {
	h := &t.deadlines
	for i > 0 {
		p := (i - 1) / 4
		up := h.slot(p)
		if !d.before(up) {
			break
		}
		*h.slot(i) = *up
		t.claims.at(up.claimID).heapPos = i + 1
		i = p
	}
	return i
}

// siftDown stores d at its proper heap index at or below i.
func (t *Table) siftDown(i uint32, d deadline) {
	h := &t.deadlines
	for {
		first := 4*i + 1
		if first >= h.heapLen {
			break
		}
		four, least := h.siblings(first), uint32(0)
		for k := uint32(1); k < min(4, h.heapLen-first); k++ {
			if four[k].before(&four[least]) {
				least = k
			}
		}
		down := &four[least]
		if !down.before(&d) {
			break
		}
		*h.slot(i) = *down
		t.claims.at(down.claimID).heapPos = i + 1
		i = first + least
	}
	*h.slot(i) = d
	t.claims.at(d.claimID).heapPos = i + 1
}
