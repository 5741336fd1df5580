package node

import (
	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// gated is what one piece of work has to tell, once the events that led to it
// are where they can't be lost.
type gated struct {
	at      replica.Position
	decided locks.Time
	fx      *locks.Effects
	asked   load
}

// gate holds replies back, in the order in which they were made: one that
// waits for nothing stays behind those of its connection that do. It is bounded
// by what the clients have pending, and by time: with no standby left the machine
// opens it, and with a journal that can't be written the reign ends.
type gate struct {
	acked replica.Position // what a standby has; see Node.waitForAck
	kept  replica.Position // what the journal has; see Node.waitForJournal
	flush replica.Position // async: replies wait for acked only up to here, see replica.Events.Flush
	queue []gated
	head  int
}

// holdsLocked says whether a reply that is made now has to wait.
func (n *Node) holdsLocked() bool {
	return (n.awaitsStandbyLocked() || n.waitForJournal) && (n.gate.head < len(n.gate.queue) || !n.safeLocked(n.engine.Barrier()))
}

// awaitsStandbyLocked reports whether replies wait for replication.
func (n *Node) awaitsStandbyLocked() bool { return n.waitForAck || n.gate.acked.Less(n.gate.flush) }

// safeLocked says whether the events up to p are where replies wait for them to be.
func (n *Node) safeLocked(p replica.Position) bool {
	return !(n.awaitsStandbyLocked() && n.gate.acked.Less(p) || n.waitForJournal && n.gate.kept.Less(p))
}

// openGateLocked lets go what waits for nothing any more.
func (n *Node) openGateLocked(now locks.Time) {
	g := &n.gate
	for g.head < len(g.queue) && n.safeLocked(g.queue[g.head].at) {
		one := g.queue[g.head]
		g.queue[g.head] = gated{}
		g.head++
		n.releaseLocked(now, one)
	}
	g.shrink()
	n.confirmLocked(true)
}

// shrink gives the memory of what has gone to what comes.
func (g *gate) shrink() {
	switch {
	case g.head == len(g.queue):
		g.queue, g.head = g.queue[:0], 0
		if cap(g.queue) > keptGate {
			g.queue = nil
		}
	case g.head > len(g.queue)/2 && g.head > 256:
		n := copy(g.queue, g.queue[g.head:])
		clear(g.queue[n:])
		g.queue, g.head = g.queue[:n], 0
	}
}

// keptGate bounds the pieces of work for which an empty gate keeps its memory.
const keptGate = 1 << 12

// releaseLocked delivers the replies of one piece of work. Time has passed
// since they were made, and a session may be gone: then a grant was never told.
func (n *Node) releaseLocked(now locks.Time, one gated) {
	late := now.Sub(one.decided)
	for i := range one.fx.Replies {
		r := &one.fx.Replies[i]
		if r.Lease > 0 {
			r.Lease = max(r.Lease-late, 0)
		}
	}
	n.tellAllLocked(one.fx)
	one.asked.answered(now)
}

// sayLocked puts a session's own reply behind those that wait, wherever they do.
func (n *Node) sayLocked(s *Session) {
	own := locks.Reply{To: s.id, Code: Own}
	if !n.lineUpLocked(own) {
		n.pushLocked(s, &own)
	}
}

// lineUpLocked puts a reply of code Own behind those that wait. It returns false where none does.
func (n *Node) lineUpLocked(own locks.Reply) bool {
	switch g := &n.gate; {
	case g.head < len(g.queue):
		fx := n.takeEffects()
		fx.Replies = append(fx.Replies, own)
		last := &g.queue[len(g.queue)-1]
		g.queue = append(g.queue, gated{at: last.at, decided: last.decided, fx: fx})
	case len(n.stranded) > 0:
		n.stranded = append(n.stranded, own)
	default:
		return false
	}
	return true
}

// emptyGateLocked turns what waits into "moved": its events may be known to no
// other node, nor to the journal. Whoever asks again learns what became of it.
// Refusals are not marked InDoubt: the mark on a refused release would hide a lost lock.
func (n *Node) emptyGateLocked() {
	n.confirmLocked(false)
	g := &n.gate
	for _, one := range g.queue[g.head:] {
		for i := range one.fx.Replies {
			r := one.fx.Replies[i]
			switch s := n.sessions.get(r.To); {
			case r.Code == Own || r.Code == locks.Queued && s != nil && s.fore != nil: // for the order of its answers
			case r.Op == 0 || r.Code == locks.Queued: // advice; and who waits is answered as such
				continue
			default:
				r.InDoubt = r.Code == locks.Granted || r.Code == locks.Released || r.Code == locks.Extended
				r.Code, r.Lease, r.Waited = locks.Moved, 0, 0
			}
			r.Key = append([]byte(nil), r.Key...)
			n.stranded = append(n.stranded, r)
		}
		n.giveEffects(one.fx)
	}
	*g = gate{acked: g.acked, kept: g.kept}
}
