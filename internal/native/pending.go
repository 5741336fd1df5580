package native

import (
	"hash/maphash"
	"slices"

	"holdfast/internal/node"
)

// requestRef identifies an acquire to the table (locks.Command.Ref). The low 32 bits are the
// client's request id, so a reply needs no lookup. The next 31 bits count the connection's
// acquires, because clients may reuse an id (ordered mode always uses 0). The top bit is
// forcedTryBit. Other requests use their id alone.
type requestRef uint64

// forcedTryBit marks an acquire that the server turned into a TRY because the connection was at
// MaxPending.
const forcedTryBit requestRef = 1 << 63

func makeRef(count, id uint32) requestRef {
	return requestRef(count)<<32&^forcedTryBit | requestRef(id)
}

func (r requestRef) id() uint32 { return uint32(r) }

// sentBefore reports whether r was sent before s. The counter wraps, so the result is correct
// unless a billion other acquires on the connection lie between them.
func (r requestRef) sentBefore(s requestRef) bool {
	return int32(uint32(r>>32)<<1-uint32(s>>32)<<1) < 0
}

// pendingRequests tracks the unanswered acquires of one connection: the queued ones and, in ordered
// mode, those behind them. If the client uses request ids, an acquire that is answered immediately
// costs nothing here.
//
// It is used to find the target of a cancel, to order the replies of ordered mode, to enforce
// MaxPending, and to answer every acquire at shutdown.
type pendingRequests struct {
	queuedCount int                       // acquires queued in the table
	byID        map[uint32]sameIDAcquires // queued acquires by request id; ordered mode uses id 0
	countByKey  map[uint64]uint32         // number of queued acquires, by the hash of their key

	peakIDs, peakKeys int // see node.ShrinkMap

	cancels      []pendingCancel // in the order in which the table will answer them
	shuttingDown bool            // cancelled acquires are answered with "moved"
	localReplies []localReply    // waiting behind earlier replies from the table

	reorder reorderBuffer
}

// pendingCancel is a cancel that the table has not answered yet. Its id is kept here because the
// table's reply identifies the acquire, not the cancel.
type pendingCancel struct {
	id       uint32
	internal bool // sent by the server at shutdown, so the client gets no reply to it
}

func (p *pendingRequests) popCancel() pendingCancel {
	c := p.cancels[0]
	p.cancels = p.cancels[1:]
	return c
}

// sameIDAcquires holds the queued acquires that share a request id. Usually there is only one.
type sameIDAcquires struct {
	first requestRef
	rest  *laterAcquires
}

// laterAcquires holds the acquires that reuse the id of an earlier queued acquire.
type laterAcquires struct {
	acquireFIFO
	doneCount int // items that are marked done but not yet removed
}

// remove marks r as done and reports whether it was queued. It compacts the list when most items
// are done, so that they do not accumulate behind an acquire that waits forever.
func (l *laterAcquires) remove(r requestRef) bool {
	s := l.find(r)
	if s == nil || s.done {
		return false
	}
	s.done = true
	l.doneCount++
	if l.doneCount > 16 && l.doneCount > len(l.items)/2 {
		l.items = slices.Clone(slices.DeleteFunc(l.items[l.head:], func(s sentAcquire) bool { return s.done }))
		l.head, l.doneCount = 0, 0
	}
	return true
}

// keyHashSeed makes the hashes of keys unpredictable.
var keyHashSeed = maphash.MakeSeed()

// addQueued records that the table has queued an acquire.
func (p *pendingRequests) addQueued(r requestRef, key []byte) {
	if p.countByKey == nil {
		p.countByKey = make(map[uint64]uint32)
	}
	p.countByKey[maphash.Bytes(keyHashSeed, key)]++
	p.queuedCount++
	if p.byID == nil {
		p.byID = make(map[uint32]sameIDAcquires)
	}
	w, taken := p.byID[r.id()]
	if !taken {
		p.byID[r.id()] = sameIDAcquires{first: r}
		return
	}
	if w.rest == nil {
		w.rest = new(laterAcquires)
		p.byID[r.id()] = w
	}
	w.rest.push(sentAcquire{ref: r})
}

// removeQueued records that an acquire was answered, and reports whether it had been queued.
func (p *pendingRequests) removeQueued(r requestRef, key []byte) bool {
	if p.queuedCount == 0 {
		return false
	}
	if !p.removeFromIDIndex(r) {
		return false
	}
	p.queuedCount--
	h := maphash.Bytes(keyHashSeed, key)
	p.countByKey[h]--
	if p.countByKey[h] == 0 {
		delete(p.countByKey, h)
	}
	p.byID, p.countByKey = node.ShrinkMap(p.byID, &p.peakIDs), node.ShrinkMap(p.countByKey, &p.peakKeys)
	return true
}

// removeFromIDIndex removes r from byID and reports whether it was there.
func (p *pendingRequests) removeFromIDIndex(r requestRef) bool {
	w, ok := p.byID[r.id()]
	if !ok {
		return false
	}
	if w.first != r {
		return w.rest != nil && w.rest.remove(r)
	}
	if w.first, ok = w.popNext(); ok {
		p.byID[r.id()] = w
	} else {
		delete(p.byID, r.id())
	}
	return true
}

// popNext removes and returns the next acquire after first that is still queued.
func (s *sameIDAcquires) popNext() (requestRef, bool) {
	for s.rest != nil && !s.rest.isEmpty() {
		next := *s.rest.first()
		s.rest.pop()
		if !next.done {
			return next.ref, true
		}
		s.rest.doneCount--
	}
	return 0, false
}

// oldestWithID returns the oldest queued acquire with the given request id.
func (p *pendingRequests) oldestWithID(id uint32) (requestRef, bool) {
	w, ok := p.byID[id]
	return w.first, ok
}

// hasQueuedAcquire reports whether an acquire of key is queued.
func (p *pendingRequests) hasQueuedAcquire(key []byte) bool {
	return p.queuedCount > 0 && p.countByKey[maphash.Bytes(keyHashSeed, key)] > 0
}

// queuedInOrder returns all queued acquires in the order in which they were sent.
func (p *pendingRequests) queuedInOrder() []requestRef {
	refs := make([]requestRef, 0, p.queuedCount)
	for _, w := range p.byID {
		refs = append(refs, w.first)
		if w.rest != nil {
			refs = w.rest.appendWaiting(refs)
		}
	}
	slices.SortFunc(refs, func(a, b requestRef) int {
		if a.sentBefore(b) {
			return -1
		}
		return 1
	})
	return refs
}
