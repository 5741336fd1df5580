package native

import (
	"errors"

	"holdfast/internal/locks"
	"holdfast/internal/native/translate"
	"holdfast/internal/node"
	"holdfast/wire"
)

// maxBatchCommands limits how many commands run in one hold of the node's mutex, so that one busy
// connection does not keep the others waiting.
const maxBatchCommands = 128

// batch collects commands to run together. Their keys point into the input buffer.
type batch struct {
	request  wire.Request // the last decoded request; a local variable would escape to the heap
	commands [maxBatchCommands]locks.Command
	n        int
	frames   []byte // a copy of the commands' requests, if a challenge may defer them
}

// handleFrames handles every complete frame in the input.
func (c *conn) handleFrames(b *batch) closeReason {
	r := &b.request
	for {
		unread := c.in.bytes()
		n, err := r.Decode(unread)
		if err != nil {
			c.runBatch(b)
			return c.rejectMalformed(err)
		}
		if n == 0 {
			c.runBatch(b)
			return stillOpen
		}
		if reason := c.handleOrDefer(r, unread[:n], b); reason != stillOpen {
			return reason
		}
		c.in.consumeFrame(n)
	}
}

// runBatch runs or defers the collected commands. Afterward the input buffer may be overwritten.
func (c *conn) runBatch(b *batch) {
	if b.n == 0 {
		return
	}
	admitted := c.sess.Do(b.commands[:b.n])
	if !admitted {
		c.deferBatch(b)
	}
	b.n, b.frames = 0, b.frames[:0]
}

// mayJoin reports whether a valid request can be handled before the batch has run. The others depend
// on its results, could overtake it with their replies, or would make it wait for a challenge.
func (c *conn) mayJoin(r *wire.Request, b *batch) bool {
	switch {
	case b.n == maxBatchCommands:
		return false
	case r.Op == wire.OpAcquire:
		return c.acquireBudget > 0 && !isOrderedRepeat(r) && !c.needsChallenge()
	}
	return r.Op == wire.OpRelease || r.Op == wire.OpExtend
}

func isOrderedRepeat(r *wire.Request) bool { return r.ID == 0 && r.Flags&wire.FlagRetry != 0 }

// addCommand translates r into a command at the end of the batch.
func (c *conn) addCommand(r *wire.Request, b *batch) *locks.Command {
	cmd := &b.commands[b.n]
	b.n++
	translate.FillCommand(r, cmd)
	return cmd
}

// handleRequest handles one request. invalid is the result of r.Check. The batch is empty unless r may
// join it.
func (c *conn) handleRequest(r *wire.Request, invalid error, b *batch) closeReason {
	if c.sess == nil {
		return c.handleHello(r)
	}
	if r.Op == wire.OpHello {
		return c.rejectUnexpected(r, "a second hello")
	}
	if invalid != nil {
		c.queueErrorReply(r, wire.CodeBadArgument, invalid.Error())
		return stillOpen
	}
	switch r.Op {
	case wire.OpAcquire:
		c.handleAcquire(r, b)
	case wire.OpCancel:
		c.handleCancel(r, b)
	case wire.OpHolders:
		c.handleHolders(r)
	case wire.OpPing:
		c.sess.Sync()
		c.sendNow(&wire.Reply{Op: wire.OpPing, Status: wire.StatusPong, ID: r.ID})
	default:
		c.addCommand(r, b)
	}
	return stillOpen
}

func (c *conn) handleAcquire(r *wire.Request, b *batch) {
	if isOrderedRepeat(r) && c.hasQueuedAcquire(r.Key) {
		c.queueErrorReply(r, wire.CodeBadArgument, "id: 0 with RETRY while another acquire of this key is pending on this connection; give it an id")
		return
	}
	if r.ID == 0 && len(r.Resource) > 0 {
		c.queueErrorReply(r, wire.CodeBadArgument, "id: 0; an acquire with a resource needs an id, because a pool grants out of order")
		return
	}
	if c.acquireBudget == 0 {
		c.refillAcquireBudget()
	}
	ref := c.nextRef(r.ID)
	if c.acquireBudget == 0 {
		c.acquireAtLimit(r, b, ref)
		return
	}
	c.acquireBudget--
	c.addCommand(r, b).Ref = uint64(ref)
}

// acquireAtLimit handles an acquire on a connection that is at MaxPending. It runs as a TRY, so it
// can succeed but cannot be queued. In ordered mode, an acquire behind others of its key is refused
// outright, because even an immediate reply would have to be held.
func (c *conn) acquireAtLimit(r *wire.Request, b *batch, ref requestRef) {
	if r.ID == 0 && c.hasEarlierAcquire(r.Key) {
		local := localReply{ordered: true, ref: ref, atLimit: true}
		local.frame.Key = r.Key
		c.srv.errorMessages.FillPendingLimit(&local.frame)
		c.notePendingLimit()
		c.queueLocalReply(local)
		return
	}
	cmd := c.addCommand(r, b)
	if r.Flags&wire.FlagTry == 0 {
		cmd.Flags |= locks.Try
		ref |= forcedTryBit
	}
	cmd.Ref = uint64(ref)
}

// refillAcquireBudget computes how many more acquires cannot possibly exceed MaxPending. Only the
// connection's own requests add to the pending count, so no check is needed until that budget is
// spent.
func (c *conn) refillAcquireBudget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acquireBudget = c.pendingHeadroom()
}

// pendingHeadroom returns how far the connection is from MaxPending. The caller holds c.mu.
func (c *conn) pendingHeadroom() int {
	return max(c.srv.cfg.MaxPending-c.pendingCount(), 0)
}

// pendingCount returns the number of acquires that are queued, or whose deferred reply is not yet
// being written. The caller holds c.mu.
func (c *conn) pendingCount() int {
	n := c.out.deferredReplies
	if p := c.pending; p != nil {
		n += p.queuedCount + p.reorder.heldCount
	}
	return n
}

// Report describes the connection for the dashboard and the HTTP API.
func (c *conn) Report() node.ClientReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return node.ClientReport{Software: c.clientSoftware.Value(), Pending: c.pendingCount(), Buffered: c.out.size}
}

// hasEarlierAcquire reports whether the reply to a new ordered-mode acquire of key would have to
// wait for another.
func (c *conn) hasEarlierAcquire(key []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.pending
	return p != nil && (p.reorder.hasQueue(key) || p.hasQueuedAcquire(key))
}

func (c *conn) nextRef(id uint32) requestRef {
	c.acquireCount++
	return makeRef(c.acquireCount, id)
}

func (c *conn) hasQueuedAcquire(key []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending != nil && c.pending.hasQueuedAcquire(key)
}

// handleCancel withdraws the oldest queued acquire with the target id. It runs the cancel alone,
// because the next cancel may be for the next acquire with the same id.
func (c *conn) handleCancel(r *wire.Request, b *batch) {
	target, ok := c.beginCancel(r)
	if !ok {
		c.queueLocalReply(localReply{frame: wire.Reply{Op: wire.OpCancel, Status: wire.StatusNone, ID: r.ID}})
		return
	}
	*c.addCommand(r, b) = locks.Command{Op: locks.OpCancel, Ref: uint64(target)}
	c.runBatch(b)
}

// beginCancel finds the acquire that a cancel targets, and records the cancel as pending.
func (c *conn) beginCancel(r *wire.Request) (requestRef, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		return 0, false
	}
	target, ok := c.pending.oldestWithID(r.Target)
	if ok {
		c.pending.cancels = append(c.pending.cancels, pendingCancel{id: r.ID})
	}
	return target, ok
}

// rejectMalformed closes the connection with an error for a frame that cannot be decoded.
func (c *conn) rejectMalformed(err error) closeReason {
	var frameErr *wire.FrameError
	if !errors.As(err, &frameErr) {
		frameErr = &wire.FrameError{Op: wire.OpError, Detail: err.Error()}
	}
	frame := frameErr.Answer()
	return c.closeWithError(protocolViolation, &frame)
}

// rejectUnexpected closes the connection with an error for a valid frame that is not allowed at
// this point.
func (c *conn) rejectUnexpected(r *wire.Request, message string) closeReason {
	return c.closeWithError(protocolViolation, &wire.Reply{
		Op: r.Op, Status: wire.StatusError, ID: r.ID, Key: r.Key, Code: wire.CodeMalformed, Message: []byte(message),
	})
}

// closeWithError stores the error frame to send before the connection closes, and returns reason.
// The frame follows all finished replies, but does not wait for queued acquires.
func (c *conn) closeWithError(reason closeReason, frame *wire.Reply) closeReason {
	c.finalMessage = wire.AppendReply(nil, frame)
	return reason
}
