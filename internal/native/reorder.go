package native

import (
	"time"

	"holdfast/internal/native/translate"
	"holdfast/internal/node"
	"holdfast/wire"
)

// reorderBuffer implements ordered mode (request id 0): replies with the same op and key are sent
// in the order of their requests. The protocol promises this order because, without ids, a client
// has no other way to match replies to requests. Only an acquire can be answered after a later
// request, so the buffer tracks only queued acquires and the acquires of the same key behind them.
type reorderBuffer struct {
	queues      map[string]*keyQueue     // by key; never holds an empty queue
	replies     map[requestRef]heldReply // replies that are not yet in the output
	readyQueues []*keyQueue              // queues whose first reply can be sent once the output has room
	heldCount   int                      // held replies, not counting refusals at MaxPending

	peakQueues, peakReplies int // see node.ShrinkMap
}

// keyQueue holds the acquires of one key, starting at the oldest whose reply was not sent.
type keyQueue struct {
	acquireFIFO
	key   string
	ready bool // listed in reorderBuffer.readyQueues
}

// heldReply is a reply in a reorderBuffer. Its key is in the keyQueue.
type heldReply struct {
	status   wire.Status
	inDoubt  bool
	replaced bool
	code     wire.Code
	hasSlot  bool
	slot     uint16
	token    uint64
	epoch    uint64
	leaseEnd time.Time // for a grant: when the lease expires
	text     []byte    // an error's message, a grant's MoreSlots, or the Detail of "not granted"
	repeats  int       // for a refusal at MaxPending: how many acquires it answers
}

// hasQueue reports whether a new reply for key would have to wait behind earlier ones.
func (rb *reorderBuffer) hasQueue(key []byte) bool { return rb.queues[string(key)] != nil }

// hasReadyReplies reports whether key has replies that can be sent but are not yet in the output.
func (rb *reorderBuffer) hasReadyReplies(key []byte) bool {
	q := rb.queues[string(key)]
	return q != nil && q.ready
}

// addWaiting appends a queued acquire to its key's queue.
func (rb *reorderBuffer) addWaiting(r requestRef, key []byte) {
	q := rb.queues[string(key)]
	if q == nil {
		if rb.queues == nil {
			rb.queues = make(map[string]*keyQueue)
		}
		q = &keyQueue{key: string(key)}
		rb.queues[q.key] = q
	}
	q.push(sentAcquire{ref: r})
}

// holdReply stores a reply until all earlier replies for its key are sent. It returns false if the
// key has no queue; the caller then sends the reply itself.
func (rb *reorderBuffer) holdReply(r requestRef, reply *wire.Reply) bool {
	if len(rb.queues) == 0 {
		return false
	}
	q := rb.queues[string(reply.Key)]
	if q == nil {
		return false
	}
	if s := q.find(r); s != nil {
		s.done = true
	} else {
		q.push(sentAcquire{r, true})
	}
	if rb.replies == nil {
		rb.replies = make(map[requestRef]heldReply)
	}
	rb.replies[r] = newHeldReply(reply)
	rb.heldCount++
	rb.markIfReady(q)
	return true
}

// holdRefusal is holdReply for an acquire refused at MaxPending. Consecutive refusals share one
// entry, so any number of them uses constant memory.
func (rb *reorderBuffer) holdRefusal(r requestRef, reply *wire.Reply) bool {
	q := rb.queues[string(reply.Key)]
	if q == nil {
		return false
	}
	last := q.last()
	if h := rb.replies[last.ref]; last.done && h.repeats > 0 {
		h.repeats++
		rb.replies[last.ref] = h
		return true
	}
	q.push(sentAcquire{r, true})
	h := newHeldReply(reply)
	h.repeats = 1
	if rb.replies == nil {
		rb.replies = make(map[requestRef]heldReply)
	}
	rb.replies[r] = h
	return true
}

// markIfReady adds q to readyQueues if its first reply can be sent.
func (rb *reorderBuffer) markIfReady(q *keyQueue) {
	if q.first().done && !q.ready {
		q.ready = true
		rb.readyQueues = append(rb.readyQueues, q)
	}
}

// sendReady passes each reply that can be sent to send, until none is left or send returns false.
func (rb *reorderBuffer) sendReady(send func(*wire.Reply) bool) {
	for len(rb.readyQueues) > 0 {
		q := rb.readyQueues[0]
		if !rb.sendFromQueue(q, send) {
			return
		}
		q.ready = false
		rb.readyQueues[0] = nil
		rb.readyQueues = rb.readyQueues[1:]
		if q.isEmpty() {
			delete(rb.queues, q.key)
			rb.queues = node.ShrinkMap(rb.queues, &rb.peakQueues)
		}
	}
	if len(rb.queues) == 0 {
		*rb = reorderBuffer{} // free the maps, which never shrink
	}
}

func (rb *reorderBuffer) sendFromQueue(q *keyQueue, send func(*wire.Reply) bool) bool {
	key := []byte(q.key)
	for !q.isEmpty() && q.first().done {
		r := q.first().ref
		h := rb.replies[r]
		if !send(h.toFrame(key)) {
			return false
		}
		if h.repeats > 1 {
			h.repeats--
			rb.replies[r] = h
			continue
		}
		if h.repeats == 0 {
			rb.heldCount--
		}
		delete(rb.replies, r)
		rb.replies = node.ShrinkMap(rb.replies, &rb.peakReplies)
		q.pop()
	}
	return true
}

// forEachGrant calls f for every grant among the held replies.
func (rb *reorderBuffer) forEachGrant(f func(key []byte, token uint64)) {
	for _, q := range rb.queues {
		for _, s := range q.items[q.head:] {
			if h := rb.replies[s.ref]; s.done && h.status == wire.StatusGranted {
				f([]byte(q.key), h.token)
			}
		}
	}
}

func newHeldReply(r *wire.Reply) heldReply {
	h := heldReply{status: r.Status, inDoubt: r.InDoubt, replaced: r.Replaced, code: r.Code, token: r.Token, text: r.Message}
	if r.Status == wire.StatusNotGranted {
		h.text = r.Detail
	}
	if r.Status == wire.StatusGranted {
		h.leaseEnd = time.Now().Add(time.Duration(r.LeaseMS) * time.Millisecond)
		h.hasSlot = r.HasSlot
		h.slot = r.Slot
		h.text = r.MoreSlots
		h.epoch = r.Epoch
	}
	return h
}

// toFrame returns the frame to send now. A grant carries what remains of its lease.
func (h *heldReply) toFrame(key []byte) *wire.Reply {
	r := &wire.Reply{Op: wire.OpAcquire, Status: h.status, InDoubt: h.inDoubt, Replaced: h.replaced, Key: key, Token: h.token, Code: h.code}
	if h.status == wire.StatusNotGranted {
		r.Detail = h.text
		return r
	}
	if h.status != wire.StatusGranted {
		r.Message = h.text
		return r
	}
	r.LeaseMS = translate.Millis(time.Until(h.leaseEnd))
	r.HasSlot = h.hasSlot
	r.Slot = h.slot
	r.MoreSlots = h.text
	r.Epoch = h.epoch
	return r
}
