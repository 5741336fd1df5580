package client

import (
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"holdfast/wire"
)

// Releases that only the client knows of. An active whose answers don't wait for
// a standby, and which crashes, takes what it did last with it: the next active
// counts locks as held that were released, until their leases end. So a
// connection remembers the last releases that were answered on it, and when it is
// lost without a word the client sends them once more, to whoever serves then. A
// hold is named by its token, which is never given twice: where the release was
// known the answer is "not held", and nobody else's lock is touched.
//
// It is the same with turns: who stood in line and was granted the lock in those
// last instants still stands there, and the next active keeps the key for him
// until the reattach grace is over. So the client remembers the tickets of its last
// grants too, and withdraws what the next active has of them once it has let go.
//
// Locks that were acquired by a ticket of the user's are left out. Whoever
// acquires by that ticket again, in another process too, gets from a node that
// does not know of the release the very grant that should be gone, and the repeat
// would take it away.
//
// Nothing is remembered for a node with wire.FeatureLossless.

const (
	// A release stays unknown for as long as its message to a standby takes: less
	// than a millisecond as a rule, and never longer than a standby may be silent
	// before it is given up, by default a second.
	rememberFor = time.Second
	// rememberBytes bounds each half of a releaseLog: some 2,000 releases, which are
	// several milliseconds of the most that a connection can do.
	rememberBytes = 96 << 10
	// replayFor is how long an active is looked for: the default lease, after which
	// most of what was released has ended anyway.
	replayFor = 30 * time.Second
	// withdrawFor is the same for turns: the server's default reattach grace.
	withdrawFor = 5 * time.Second
	// heldTime is after how long it is looked first whether a lock has been let go.
	heldTime = 10 * time.Millisecond
)

// releaseLog remembers the last releases, or grants, that were answered on a connection:
// all of the last second, unless they are too many, and none that is older than four.
type releaseLog struct {
	newer, older []byte  // token, turn, key length and key of each
	turnAt       instant // when newer becomes older, unless it is full before
	last         instant
}

// remember adds a release, by its token, or a grant, by its turn as well, to g.
func remember[K string | []byte](g *releaseLog, key K, token uint64, t turn, now instant) {
	if now >= g.turnAt || len(g.newer) >= rememberBytes {
		g.turn(now)
	}
	b := binary.BigEndian.AppendUint64(g.newer, token)
	b = append(b, t.ticket[:]...)
	b = append(b, byte(t.flags))
	b = binary.BigEndian.AppendUint16(b, t.slots)
	b = binary.BigEndian.AppendUint16(b, uint16(len(key)))
	g.newer, g.last = append(b, key...), now
}

func (g *releaseLog) turn(now instant) {
	if now.sub(g.last) > rememberFor {
		g.clear()
	}
	g.newer, g.older, g.turnAt = g.older[:0], g.newer, now.add(rememberFor)
}

func (g *releaseLog) clear() { g.newer, g.older = g.newer[:0], g.older[:0] }

// release is one that was answered, or a grant.
type release struct {
	key   string
	token uint64
	turn  // of a grant
}

// turnLog is the releaseLog of the grants on a connection. Callers add to it, and only once the scheduler has their
// lock: what it does not have is withdrawn. (A grant that is this late for the end of its connection is left out.)
type turnLog struct {
	mu  sync.Mutex
	log releaseLog
}

func (g *turnLog) add(key string, token uint64, t turn, now instant) {
	g.mu.Lock()
	defer g.mu.Unlock()
	remember(&g.log, key, token, t, now)
}

func (g *turnLog) clear() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log.clear()
}

func (g *turnLog) unknown(heard instant) []release {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.log.unknown(heard)
}

// turn is an attempt that may have stood in line. It is asked for as it came: where nothing is left of it the key may be taken
// for an instant, and then others are refused who name other slots.
type turn struct {
	ticket wire.Ticket
	slots  uint16
	flags  wire.Flags // FlagShared or none
}

// unknown returns what may be unknown to the next active, if the
// last one was heard of at heard.
func (g *releaseLog) unknown(heard instant) (rs []release) {
	if heard.sub(g.last) > rememberFor {
		return nil
	}
	for _, b := range [][]byte{g.older, g.newer} {
		for len(b) > 0 {
			r := release{token: binary.BigEndian.Uint64(b)}
			b = b[8+copy(r.ticket[:], b[8:]):]
			r.flags, r.slots = wire.Flags(b[0]), binary.BigEndian.Uint16(b[1:])
			end := 5 + int(binary.BigEndian.Uint16(b[3:]))
			r.key, b = string(b[5:end]), b[end:]
			rs = append(rs, r)
		}
	}
	return rs
}

// forgetLast is for a node that has handed over: the next active knows all.
func (n *conn) forgetLast() {
	n.released.clear()
	n.turns.clear()
}

// replayReleases has the last releases on n, which has ended, sent once more in the
// background, and the last turns withdrawn.
func (c *Client) replayReleases(n *conn) {
	n.mu.Lock()
	closed, heard := errors.Is(n.why, ErrClosed), n.heard
	n.mu.Unlock()
	if closed {
		return
	}
	if rs := n.released.unknown(heard); len(rs) > 0 {
		c.wg.Go(func() { c.replay(rs, replayFor, (*conn).replay) })
	}
	if rs := n.turns.unknown(heard); len(rs) > 0 {
		c.wg.Go(func() { c.replay(rs, withdrawFor, (*conn).withdrawTurns) })
	}
}

// replay has send take rs to the active until one has answered them all, or gives up.
// Those of keys that this client has taken anew wait until it has let them go: if
// the active does not know of the new grant either, the old one is all that keeps
// others out.
func (c *Client) replay(rs []release, span time.Duration, send func(n *conn, rs []release) bool) {
	t := c.newPatientRetry(c.ctx, c.clock.now().add(span))
	for rest := heldTime; len(rs) > 0; {
		if c.scheduler.freeFirst(rs) == 0 { // nobody need be looked for yet
			if !c.sleep(&t, nil, rest) {
				return
			}
			rest = min(2*rest, tryTime)
			continue
		}
		n, err := c.findActive(&t)
		if err != nil {
			return
		}
		some := rs[:min(c.scheduler.freeFirst(rs), maxTogether)]
		switch {
		case len(some) == 0: // taken anew meanwhile
		case send(n, some):
			rs = rs[len(some):]
		case c.pause(&t) != nil:
			return
		}
	}
}

// replay sends rs on n, and says whether an active has had its last word on all.
func (n *conn) replay(rs []release) bool {
	now := n.c.clock.now()
	g := n.c.newGroup(len(rs), func(i int) string { return rs[i].key })
	r := wire.Request{Op: wire.OpRelease}
	n.sendAll(g, now, &r, func(i int, cl *call) {
		r.Token = rs[i].token
		cl.limit = now.add(tryTime)
	})
	if !g.wait(nil) {
		g.leave(func(_ int, cl *call) bool { return n.withdraw(cl, ignore{}, now) })
		n.doubt()
		return false
	}
	for _, cl := range g.calls {
		if refused, ok := cl.res.err.(*ServerError); !cl.served() && (!ok || refused.passes()) {
			return false
		}
	}
	return true
}

// withdrawTurns asks for the attempts of rs and gives up what comes of it: see lookupRequest. The
// grants themselves are left to their releases: one that is still under way would be told
// that the lock was not held.
func (n *conn) withdrawTurns(rs []release) bool {
	for _, r := range rs {
		n.c.register(&cleanup{key: r.key, request: lookupRequest(r.ticket, r.flags, r.slots, 0), had: r.token}).start()
	}
	return true
}
