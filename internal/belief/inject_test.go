package belief

import (
	"slices"
	"time"

	"holdfast/wire"
)

func (w *world) injectFault(d *dice) {
	at := int(d.n(int64(w.nodes)))
	active := w.active()
	if d.chance(75) && active != nil {
		at = active.rank
	}
	kind := pick(d, "crash", "power", "switchover", "isolate", "cut", "cut", "close", "close", "duplicate")
	span := w.untilCalm(d.upTo(pick(d, sec, 3*sec, 9*sec)))
	w.log("fault: %s, n%d, %v", kind, at, span)
	switch until := time.Now().Add(span); kind {
	case "crash":
		w.crash(at, span)
	case "power":
		for rank := range w.nodes {
			w.crash(rank, span+d.upTo(sec))
		}
	case "switchover":
		if active != nil && w.nodes > 1 {
			active.node.Handoff("")
		}
	case "isolate", "cut":
		w.partition(d.fork(), at, kind == "isolate", until)
	case "close":
		w.closeOneSide(d.fork(), until)
	case "duplicate":
		w.duplicate(d.fork(), at)
	}
}

// partition cuts some paths from and to a node, and if isolate all those to its peers.
func (w *world) partition(d *dice, at int, isolate bool, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for other := range w.cut {
		for _, path := range []*time.Time{&w.cut[at][other], &w.cut[other][at]} {
			if other != at && (isolate && other < maxNodes || d.chance(33)) {
				*path = until
			}
		}
	}
}

// closeOneSide closes half of the client connections at one end. The other end sees it at until.
func (w *world) closeOneSide(d *dice, until time.Time) {
	var conns []*conn
	w.locked(func() { conns = slices.Clone(w.conns) })
	for _, c := range conns {
		if end := pick(d, c, c.peer); d.chance(50) {
			w.locked(func() { end.out.stalled = until })
			end.Close()
		}
	}
}

// maybeStrandGrantLocked now and then ends the node's side of a connection right after a
// grant, which reaches the client seconds later.
func (w *world) maybeStrandGrantLocked(end *conn) {
	if w.now() < calmAt && w.net.n(int64(2*w.loss)) == 0 {
		end.out.stalled = time.Now().Add(w.untilCalm(w.net.upTo(4 * sec)))
		time.AfterFunc(1, func() { end.Close() })
	}
}

// duplicate sends recent requests again on a connection of its own, and closes that.
func (w *world) duplicate(d *dice, to int) {
	frames := wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, ID: wire.HelloID, Version: wire.Version})
	w.locked(func() {
		for _, frame := range w.sent[max(0, len(w.sent)-30):] {
			if d.chance(30) {
				frames = append(frames, frame...)
			}
		}
	})
	c, err := w.dialer(to)(w.ctx, "tcp", names[to]+":1")
	if err != nil {
		return
	}
	w.locked(func() { c.(*conn).tap, c.(*conn).peer.tap = nil, nil })
	c.Write(frames)
	time.AfterFunc(w.untilCalm(d.upTo(sec)), func() { c.Close() })
}

// tap lets the ledger see the frames of a native connection. Where the nodes are to be
// old ones, it removes their features.
func (w *world) tap(c *conn) {
	if w.loss == 0 {
		return
	}
	tickets := map[uint32]wire.Ticket{} // by request id
	c.tap = func(frames []byte) []byte {
		var r wire.Request
		for rest := frames; len(rest) > 0; {
			n := must(r.Decode(rest))
			if r.Op != wire.OpPing && r.Op != wire.OpHello {
				w.logLocked("c%d > n%d %p: %v", c.out.from, c.out.to, c, r)
			}
			if r.Op == wire.OpAcquire {
				tickets[r.ID] = r.Ticket
				w.acquireSentLocked(r.Ticket)
			}
			// A plain extension that was answered must not be executed again.
			if r.Op == wire.OpAcquire || r.Op == wire.OpRelease && r.Token != 0 || r.Options&wire.OptionAtLeast != 0 {
				w.sent = append(w.sent, rest[:n])
			}
			rest = rest[n:]
		}
		return frames
	}
	c.peer.tap = func(frames []byte) (out []byte) {
		var r wire.Reply
		for len(frames) > 0 {
			frames = frames[must(r.Decode(frames)):]
			if r.Op != wire.OpPing && r.Op != wire.OpHello {
				w.logLocked("c%d < n%d %p: %v", c.out.from, c.out.to, c, r)
			}
			if r.Op == wire.OpAcquire && r.Status == wire.StatusGranted {
				w.grant(r.Token).ticket = tickets[r.ID]
				w.maybeStrandGrantLocked(c.peer)
			}
			if w.old {
				r.Features, r.GraceMS = 0, 0
			}
			out = wire.AppendReply(out, &r)
		}
		return out
	}
}
