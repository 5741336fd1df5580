package native

import (
	"slices"

	"holdfast/wire"
)

// localReply is a reply that the connection makes without asking the table. It must not overtake
// the table's replies, which may be waiting for replication or fsync, because a client may match
// replies to requests by their order.
type localReply struct {
	frame   wire.Reply
	ordered bool       // it answers an acquire in ordered mode
	ref     requestRef // if ordered: the acquire
	atLimit bool       // if ordered: the acquire was refused at MaxPending
}

// sendNow buffers a frame whose order among the table's replies does not matter.
func (c *conn) sendNow(frame *wire.Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.add(frame, countAsOutput)
}

// queueLocalReply schedules local to be sent after the replies to all earlier requests.
func (c *conn) queueLocalReply(local localReply) {
	local.frame.Key = slices.Clone(local.frame.Key) // the input buffer may be reused before the reply is sent
	c.mu.Lock()
	p := c.ensurePending()
	p.localReplies = append(p.localReplies, local)
	c.mu.Unlock()
	c.sess.PushMarker()
}

// queueErrorReply schedules an error reply to r. The connection stays open.
func (c *conn) queueErrorReply(r *wire.Request, code wire.Code, message string) {
	local := localReply{frame: errorReply(r, code, message)}
	if r.Op == wire.OpAcquire && r.ID == 0 {
		local.ordered, local.ref = true, c.nextRef(0)
		c.acquireBudget = max(c.acquireBudget-1, 0) // the reply may be held, and then counts as pending
	}
	c.queueLocalReply(local)
}

func errorReply(r *wire.Request, code wire.Code, message string) wire.Reply {
	return wire.Reply{Op: r.Op, Status: wire.StatusError, ID: r.ID, Key: r.Key, Code: code, Message: []byte(message)}
}

// sendLocalReply sends the oldest local reply, when the node signals that all earlier replies are
// out. The caller holds c.mu.
func (c *conn) sendLocalReply() {
	p := c.pending
	local := p.localReplies[0]
	p.localReplies = p.localReplies[1:]
	if len(p.localReplies) == 0 {
		p.localReplies = nil
	}
	if !local.ordered || !c.holdLocalReply(&local) {
		c.out.add(&local.frame, countAsOutput)
	}
}

// holdLocalReply puts an ordered-mode reply into the reorder buffer if earlier acquires of its key
// are pending, and reports whether it did. At MaxPending it stores a limit error in its place.
func (c *conn) holdLocalReply(local *localReply) bool {
	if !local.atLimit && c.pendingHeadroom() > 0 {
		return c.pending.reorder.holdReply(local.ref, &local.frame)
	}
	limited := wire.Reply{Key: local.frame.Key}
	c.srv.errorMessages.FillPendingLimit(&limited)
	refused := c.pending.reorder.holdRefusal(local.ref, &limited)
	if refused && !local.atLimit { // otherwise acquireAtLimit has counted it
		c.notePendingLimit()
	}
	return refused
}
