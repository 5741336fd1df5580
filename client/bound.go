package client

import (
	"math"
	"slices"
	"time"

	"holdfast/wire"
)

// Locks that are tied to a connection: those that are bound to it, and those
// whose holder hears over it that others wait. When it drops, or its node stops
// being the active, the client moves them to another one by asking again with
// the ticket. A bound lock has little time for that: the server keeps the grant
// for its reattach grace only.
//
// Every extension and reattachment is a move: the server ties the lock to the
// connection of the one it executes last, whether or not the client sees a response.
// So the client tracks every connection that may carry the lock, and reattaches when
// any of them ends.

// boundGrace is how long a bound lock counts as held without a connection: a
// little less than the server's default grace of 5 s.
const boundGrace = 4 * time.Second

// untilReattached is tie.detachedUntil of a lock that does without a connection.
const untilReattached = instant(math.MaxInt64)

// move numbers the extensions and reattachments of a lock, from 1.
type move uint64

// tie is what a lock needs that is tied to a connection.
type tie struct {
	// Static.
	ticket    wire.Ticket
	contended func(l *Lock, waiters int) // nil without WithContended

	// Guarded by Client.scheduler.mu.
	carriers      []*conn // the connections that the lock may be on
	sent          move    // the latest move
	ordered       move    // up to here, each move was confirmed before the next was sent
	stale         move    // moves up to here were sent before a carrier ended
	detachedUntil instant // 0 = it is on one that leads to the active; else when a bound lock is lost for want of one
	waiters       int     // of whom contended is to be told; 0 = it has been
	telling       bool    // contended runs, or is about to
}

// detachedUntil is tie.detachedUntil, for any lock. The caller holds scheduler.mu.
func (l *Lock) detachedUntil() instant {
	if l.tie == nil {
		return 0
	}
	return l.tie.detachedUntil
}

// reattachment is the owner of an acquire that moves a lock.
type reattachment struct {
	l    *Lock
	move move
}

// isBound says whether the lock lives with its connection.
func (l *Lock) isBound() bool { return l.flags&wire.FlagBound != 0 }

// isTied says whether it matters on which connection the lock is.
func (l *Lock) isTied() bool { return l.flags&(wire.FlagBound|wire.FlagContended) != 0 }

// detachLocks finds the locks that are tied to n, which has ended or does not lead
// to the active any more.
func (c *Client) detachLocks(n *conn) {
	for _, l := range c.scheduler.tiedTo(n) {
		l.detach(n)
	}
}

// detach makes the scheduler move l away from n.
func (l *Lock) detach(n *conn) {
	w := &l.c.scheduler
	now := l.c.clock.now()
	w.mu.Lock()
	wake := false
	i := slices.Index(l.tie.carriers, n)
	if i >= 0 {
		l.tie.carriers, l.tie.stale = slices.Delete(l.tie.carriers, i, i+1), l.tie.sent
	}
	if i >= 0 && l.tie.detachedUntil == 0 && l.ended.Load() == nil {
		if l.tie.detachedUntil = untilReattached; l.isBound() {
			l.tie.detachedUntil = now.add(boundGrace)
		}
		wake = w.setLocked(&l.alarm, now)
	}
	w.mu.Unlock()
	if wake {
		w.rouse()
	}
}

// reattach asks for the lock on another connection.
func (l *Lock) reattach(now instant) (again instant) {
	c := l.c
	n := c.pick()
	if n == nil {
		c.seek()
		return now.add(c.cfg.releaseEvery)
	}
	cl := c.calls.get(l.key)
	cl.owner = reattachment{l, l.beginMove(n)}
	r := wire.Request{
		Op: wire.OpAcquire, Flags: l.flags | wire.FlagRetry | wire.FlagTry, LeaseMS: l.askedMS(), Slots: l.slots, Ticket: l.tie.ticket,
	}
	if n.send(cl, &r, now) != nil {
		c.calls.put(cl)
		return now.add(c.cfg.releaseEvery)
	}
	return now.add(tryTime)
}

// askedMS is the lease that was asked for last.
func (l *Lock) askedMS() uint32 {
	l.c.scheduler.mu.Lock()
	defer l.c.scheduler.mu.Unlock()
	return l.leaseMS
}

// finish takes the answer.
func (m reattachment) finish(cl *call) {
	l, res := m.l, &cl.res
	c := l.c
	now := c.clock.now()
	again := now.add(c.cfg.releaseEvery)
	if l.isBound() && (res.err == nil || res.err == errDropped) { // it has no time to lose
		again = now.add(minRetry)
	}
	switch {
	case res.err != nil:
		c.scheduler.set(&l.alarm, again)
	case res.status == wire.StatusMoved:
		c.moved(res.conn, res.addr, res.node)
		c.scheduler.set(&l.alarm, again)
	case res.status == wire.StatusGranted && res.token == l.token:
		l.confirmMove(res.conn, m.move)
	case res.status == wire.StatusGranted: // the old grant had ended, and this is a new one
		l.cleanup(res.token).due(now)
		l.lose(LostDenied)
	default:
		l.lose(LostDenied)
	}
}

// beginMove must be called before an extension or reattachment is sent on n.
func (l *Lock) beginMove(n *conn) move {
	if !l.isTied() {
		return 0
	}
	w := &l.c.scheduler
	w.mu.Lock()
	if !slices.Contains(l.tie.carriers, n) {
		l.tie.carriers = append(l.tie.carriers, n)
	}
	l.tie.sent++
	m := l.tie.sent
	w.mu.Unlock()
	if !n.alive() {
		l.detach(n)
	}
	return m
}

// confirmMove records that the server has executed m, which was sent on n.
func (l *Lock) confirmMove(n *conn, m move) {
	w, t := &l.c.scheduler, l.tie
	w.mu.Lock()
	if m <= t.stale { // the lock may have moved on to the carrier that ended
		w.mu.Unlock()
		w.set(&l.alarm, l.c.clock.now())
		return
	}
	t.detachedUntil = 0
	if m == t.sent && m == t.ordered+1 { // no other move can be executed after it
		t.carriers, t.ordered = append(t.carriers[:0], n), m
	}
	w.mu.Unlock()
}

// alive says whether n can be written to.
func (n *conn) alive() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.why == nil
}
