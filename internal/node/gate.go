package node

import (
	"time"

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
	bytes   int64
}

// gate holds replies back, in the order in which they were made: one that
// waits for nothing stays behind those of its connection that do. It is limited
// in size by gateFullLocked, and in time: with no standby left the machine
// opens it, and with a journal that can't be written the reign ends.
type gate struct {
	acked replica.Position // what a standby has; see Node.waitForAck
	kept  replica.Position // what the journal has; see Node.waitForJournal
	flush replica.Position // async: replies wait for acked only up to here, see replica.Events.Flush
	queue []gated
	head  int
	bytes int64         // of the queue
	room  chan struct{} // closed when the gate is no longer full; nil: nobody waits for that
}

const (
	gateShare   = 8           // the gate is full at this fraction of Config.BufferBytes
	gateTimeout = time.Second // after which a session may add another batch to a full gate

	gatedOverhead = 512 // the memory of a piece of work besides its replies
	replyOverhead = 256 // of a reply besides its key, with spare capacity
)

func (g *gate) add(one gated) {
	one.bytes = gatedOverhead
	for i := range one.fx.Replies {
		one.bytes += int64(replyOverhead + len(one.fx.Replies[i].Key))
	}
	g.queue, g.bytes = append(g.queue, one), g.bytes+one.bytes
}

// gateFullLocked returns what to pass to awaitGate, nil if the gate has room. Without this backpressure
// a client that pipelines could fill the memory with replies while a standby or the disk stalls.
func (n *Node) gateFullLocked() <-chan struct{} {
	if n.gate.bytes <= n.cfg.BufferBytes/gateShare {
		return nil
	}
	if n.gate.room == nil {
		n.gate.room = make(chan struct{})
	}
	return n.gate.room
}

func awaitGate(room <-chan struct{}) {
	if room == nil {
		return
	}
	select {
	case <-room:
	case <-time.After(gateTimeout):
	}
}

// wake lets the sessions in awaitGate continue.
func (g *gate) wake() {
	if g.room != nil {
		close(g.room)
		g.room = nil
	}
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
		g.bytes -= one.bytes
		n.releaseLocked(now, one)
	}
	g.shrink()
	if n.gateFullLocked() == nil {
		g.wake()
	}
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
		g.add(gated{at: last.at, decided: last.decided, fx: fx})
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
	g.wake()
	*g = gate{acked: g.acked, kept: g.kept}
}
