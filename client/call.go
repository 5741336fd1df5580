package client

import (
	"sync"
	"time"

	"holdfast/wire"
)

// call is one request in flight on one connection. Either its caller waits on done, or a handler
// receives the result asynchronously.
type call struct {
	// Set by the caller before the request is sent.
	key       []byte
	ticket    wire.Ticket   // for an acquire in a group
	pingEvery time.Duration // for an acquire: ping interval while it is pending

	deadline        instant    // for a release or extension: when to interrupt the caller; 0 = never
	group           *callGroup // the group that the caller waits for; nil = it waits on done
	userTicket      bool       // for a release: the lock's ticket came from WithTicket; see replay.go
	cancelAfterSend bool       // for an acquire: send a cancel right behind it
	keyState        *KeyState  // for a holders request: filled in by the reader

	// Set by send and read by the reader. handler changes only under conn.mu.
	op      wire.Op
	id      uint32
	token   uint64
	sentAt  instant
	handler resultHandler // nil: a caller waits on done

	// Set by the reader before it signals done or calls the handler.
	res result

	// Set under conn.mu when done is signalled without a response: by Close, or by the writer at
	// the deadline.
	interrupted        bool
	interruptedByClose bool // interrupted by Close

	done  chan struct{} // capacity 2, so that neither response nor interrupt blocks
	timer *time.Timer   // for a wait with a timeout; created on first use
}

// resultHandler receives the result of a call. It is called by the connection's reader and must not
// block.
type resultHandler interface {
	finishCall(cl *call)
}

// ignoreResult is the handler of calls whose result does not matter.
type ignoreResult struct{}

func (ignoreResult) finishCall(*call) {}

// result is the outcome of a call.
type result struct {
	conn       *conn    // the connection that the call used
	binding    *binding // for a grant or extension: the connection's liveness tracker for bound locks
	status     wire.Status
	inDoubt    bool     // for a redirect: see wire.Reply.InDoubt
	replaced   bool     // for a cancelled acquire: see wire.Reply.Replaced
	slot       uint16   // for a grant: the slot number plus 1; 0 = none
	moreSlots  string   // for a grant: see wire.Reply.MoreSlots
	resource   string   // for a grant from a pool
	refusal    *refusal // for an acquire that was not granted
	epoch      uint64   // for a grant or extension: see wire.Reply.Epoch
	token      uint64
	leaseMS    uint32
	notBefore  instant // the server produced the response no earlier than this
	receivedAt instant // when the response was read
	addr       string  // for a redirect: the active node's address; empty = unknown
	node       string
	err        error // *ServerError, errDropped or ErrClosed; overrides the other fields
}

// outcomeUnknown reports whether the request may have taken effect without a confirmation.
func (r *result) outcomeUnknown() bool { return r.inDoubt || r.err == errDropped || r.err == errLate }

// isFinal reports whether the active node has decided the request.
func (r *result) isFinal() bool { return r.err == nil && r.status != wire.StatusMoved }

// servedByActive reports whether the response is of a kind that only the active node gives.
func (cl *call) servedByActive() bool {
	if !cl.res.isFinal() {
		return false
	}
	return cl.op != wire.OpPing && cl.op != wire.OpCancel && cl.op != wire.OpHello
}

// callPool recycles calls with their channels. Each client has its own, so that a channel made in
// one test's synctest bubble is not used in another's.
type callPool struct{ pool sync.Pool }

func (p *callPool) get(key string) *call {
	cl, _ := p.pool.Get().(*call)
	if cl == nil {
		cl = &call{done: make(chan struct{}, 2)}
	}
	cl.key = append(cl.key[:0], key...)
	return cl
}

// put recycles a call that was answered or never sent. It skips an interrupted call, whose done may
// still hold a signal, and a group's call, which has no done channel.
func (p *callPool) put(cl *call) {
	if cl.interrupted || cl.group != nil {
		return
	}
	cl.handler = nil
	cl.pingEvery = 0
	cl.deadline = 0
	cl.res = result{}
	cl.userTicket = false
	cl.cancelAfterSend = false
	cl.keyState = nil
	p.pool.Put(cl)
}

// wait blocks until the response arrives, stop is closed, limit passes (0 = no limit) or the call
// is interrupted.
func (cl *call) wait(stop <-chan struct{}, limit time.Duration) (answered bool) {
	if limit != 0 {
		return cl.waitWithTimeout(stop, limit)
	}
	if stop == nil {
		<-cl.done
		return !cl.interrupted
	}
	select {
	case <-cl.done:
		return !cl.interrupted
	case <-stop:
		return false
	}
}

func (cl *call) waitWithTimeout(stop <-chan struct{}, limit time.Duration) (answered bool) {
	if cl.timer == nil {
		cl.timer = time.NewTimer(limit)
	} else {
		cl.timer.Reset(limit)
	}
	defer cl.timer.Stop()
	select {
	case <-cl.done:
		return !cl.interrupted
	case <-stop:
		return false
	case <-cl.timer.C:
		return false
	}
}

// interrupt wakes the caller without a response, at most once. conn.mu must be held.
func (cl *call) interrupt() {
	switch {
	case cl.interrupted:
	case cl.group != nil:
		cl.interrupted = true
		cl.group.interrupt()
	default:
		cl.interrupted = true
		cl.done <- struct{}{}
	}
}

// signalDone notifies the caller that the result is ready. From then on cl belongs to the caller.
func (cl *call) signalDone() {
	if cl.group != nil {
		cl.group.callDone()
		return
	}
	cl.done <- struct{}{}
}

// maxPending limits the requests pending on one connection; more are refused. A server's own limit
// is usually lower (65,536 queued).
const maxPending = 1 << 20

// callTable finds calls by id. An id is an index plus 1, so never 0. The most recently freed id is
// reused first, which keeps the table short.
type callTable struct {
	calls   []*call
	freeIDs []uint32
}

// put assigns an id to cl; ok is false if the table is full.
func (t *callTable) put(cl *call) (id uint32, ok bool) {
	if n := len(t.freeIDs); n > 0 {
		id, t.freeIDs = t.freeIDs[n-1], t.freeIDs[:n-1]
		t.calls[id-1] = cl
		return id, true
	}
	if len(t.calls) == maxPending {
		return 0, false
	}
	t.calls = append(t.calls, cl)
	return uint32(len(t.calls)), true
}

// get returns the call with that id, or nil.
func (t *callTable) get(id uint32) *call {
	if id == 0 || int64(id) > int64(len(t.calls)) {
		return nil
	}
	return t.calls[id-1]
}

func (t *callTable) remove(id uint32) {
	t.calls[id-1] = nil
	t.freeIDs = append(t.freeIDs, id)
}

func (t *callTable) pendingCount() int { return len(t.calls) - len(t.freeIDs) }
