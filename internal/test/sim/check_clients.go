package sim

import (
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// recordRequest records a request for invariant 5: each request gets exactly one reply.

func (c *checker) recordRequest(x *clientConn, cmd locks.Command) {
	c.requests[cmd.Ref] = sentRequest{x, cmd}
	c.recordAcquire(x.proc, cmd)
	if g := c.grants[cmd.Token]; g != nil && (cmd.Op == locks.OpRelease || cmd.Final) {
		g.holderGaveUp = true
		c.releasedTickets[g.ticket] = !g.ticket.IsZero()
	}
}

func (c *checker) checkReply(p *process, r *locks.Reply) {
	if c.replyCounts[r.Ref]++; c.replyCounts[r.Ref] > 1 {
		c.fail("n%d responds to request %d a second time: %s", p.rank, r.Ref, r.Code)
	}
	if c.verbose {
		c.world.log("n%d responds to request %d: %s %s token %d", p.rank, r.Ref, r.Code, r.Key, r.Token)
	}
	switch g := c.grants[r.Token]; r.Code {
	case locks.Granted:
		if g == nil {
			c.fail("n%d responds with token %d, but no node recorded a grant of it", p.rank, r.Token)
			return
		}
		g.acknowledged = true
		c.checkSlots(p, r.Token, r.Slot.Numbers(r.MoreSlots))
	case locks.Moved:
		if a := (attachment{c.requests[r.Ref].cmd.Ticket, p.rank, p.bootID}); c.latestAcquires[a] == r.Ref {
			delete(c.latestAcquires, a)
		}
	case locks.Released:
		if g != nil {
			g.releaseAcked = true
		}
	case locks.NotHolder:
		if g != nil {
			g.holderGaveUp = true
		}
	}
}

func (c *checker) checkAllAnswered() {
	for id, a := range c.requests {
		if a.conn.proc.isRunning(a.conn.bootID) && c.replyCounts[id] == 0 && !a.conn.closed {
			c.fail("n%d never responded to request %d, although its connection is open: %v %s %s", a.conn.proc.rank, id, a.cmd.Op, a.cmd.Key, ticketName(a.cmd.Ticket))
		}
	}
}

// checkGrantAfterPause checks that a node that resumes from a long pause grants nothing if another
// node became active meanwhile. That applies only if the two were linked and can reach each other,
// and only briefly, since the transfer of its state may fail.
func (c *checker) checkGrantAfterPause(p *process, t locks.Token) {
	back := p.resumedAt
	for _, o := range c.world.nodes {
		if o == p || !o.up || o.paused || o.machine.Role() != replica.Active || p.pausedAt == 0 || p.epochStartedAt >= back || o.epochStartedAt <= p.pausedAt ||
			o.epochStartedAt >= back || back-p.pausedAt <= c.world.cfg.FailureTimeout || !p.linkedAtPause[o.rank] || o.bootAt > p.pausedAt ||
			c.world.isCut(o.rank, p.rank) || c.world.isCut(p.rank, o.rank) || c.world.now-back > 500*time.Millisecond || p.mayRefuseForVersion(o) {
			continue
		}
		if o.epoch > p.epoch {
			c.fail("split brain: n%d grants token %d right after a pause, although n%d became active during the pause and is reachable", p.rank, t, o.rank)
		}
	}
}

// checkMutualExclusion records a new holder. With noLoss, it checks that a key never has more
// holders than it allows.
func (c *checker) checkMutualExclusion(x *client, r *locks.Reply) {
	if c.noLoss && keyUsages[x.keyIndex].wait == 0 {
		for _, o := range c.holders[x.keyIndex] {
			if o != x && (x.flags&locks.Shared == 0 || o.flags&locks.Shared == 0) && keyUsages[x.keyIndex].slots <= 1 {
				c.fail("mutual exclusion violated: %s holds %s with token %d while %s holds it with token %d", x.name, r.Key, r.Token, o.name, o.token)
			}
		}
	}
	if !slices.Contains(c.holders[x.keyIndex], x) {
		c.holders[x.keyIndex] = append(c.holders[x.keyIndex], x)
	}
	if c.noLoss && keyUsages[x.keyIndex].slots > 1 {
		var permits []permit
		for _, o := range c.holders[x.keyIndex] {
			permits = append(permits, o.permit)
		}
		c.checkPermits(string(r.Key), permits)
	}
}

// fencedWrite is a write that a fenced resource has accepted.
type fencedWrite struct {
	token  locks.Token
	writer *client
}

// checkFencedWrite simulates a holder's write to the resource that an exclusive key protects. The
// resource refuses a token below the highest that it has seen. That happens only to a stale holder
// or in a split brain, so never with noLoss. Two clients must never present the same token.
func (c *checker) checkFencedWrite(x *client) {
	k := keyUsages[x.keyIndex]
	if k.sharedOneIn > 0 || k.slots > 1 {
		return
	}
	last := c.lastWrite[x.keyIndex]
	switch {
	case x.token == last.token && x != last.writer:
		c.fail("%s and %s both write to %s with token %d", last.writer.name, x.name, keyName(x.keyIndex), x.token)
	case x.token >= last.token:
		c.lastWrite[x.keyIndex] = fencedWrite{x.token, x}
	case c.noLoss && k.wait == 0:
		c.fail("stale holder: the write of %s to %s with token %d is fenced off, because %s has written with token %d", x.name, keyName(x.keyIndex), x.token, last.writer.name, last.token)
	}
}

func (c *checker) removeHolder(x *client) {
	c.holders[x.keyIndex] = slices.DeleteFunc(c.holders[x.keyIndex], func(o *client) bool { return o == x })
}
