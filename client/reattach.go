package client

import (
	"slices"
	"sync/atomic"

	"holdfast/wire"
)

// Locks that are tied to a connection: those that are bound to it, and those
// whose holder hears over it that others wait. When it drops, or its node stops
// being the active, the client moves them to another one by asking again with
// the ticket. A bound lock has little time for that: see binding.
//
// Every extension and reattachment is a move: the server ties the lock to the
// connection of the one it executes last, whether or not the client sees a response.
// So the client tracks every connection that may carry the lock, and reattaches when
// any of them ends.

// move numbers the extensions and reattachments of a lock, from 1.
type move uint64

// tie is what a lock needs that is tied to a connection.
type tie struct {
	// Static.
	ticket    wire.Ticket
	contended func(l *Lock, waiters int) // nil without WithContended

	binding atomic.Pointer[binding] // of a bound lock; changes under Client.scheduler.mu

	// Guarded by Client.scheduler.mu.
	carriers []*conn // the connections that the lock may be on
	sent     move    // the latest move
	ordered  move    // up to here, each move was confirmed before the next was sent
	stale    move    // moves up to here were sent before a carrier ended
	detached bool    // it has to be reattached
	waiters  int     // of whom contended is to be told; 0 = it has been
	telling  bool    // contended runs, or is about to
}

// detachedLocked reports whether the lock has to be reattached.
func (l *Lock) detachedLocked() bool { return l.tie != nil && l.tie.detached }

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

// detach has l reattached if it may be on n.
func (l *Lock) detach(n *conn) {
	w, t := &l.c.scheduler, l.tie
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(t.carriers, n)
	if i < 0 || l.ended.Load() != nil {
		return
	}
	t.carriers, t.stale, t.detached = slices.Delete(t.carriers, i, i+1), t.sent, true
	now := w.clock.now()
	if b := t.binding.Load(); b != nil && !b.closed.Load() && !b.n.has(wire.FeatureOptions) {
		l.bindLocked(closedBinding(b.n, now)) // an older node does not fall back to b's connection
	}
	if w.setLocked(&l.alarm, now) {
		w.rouse()
	}
}

// newReattachment prepares a repeat of the lock's acquire that is about to be sent on n.
func (l *Lock) newReattachment(n *conn, leaseMS uint32) (reattachment, wire.Request) {
	flags := l.flags | wire.FlagRetry | wire.FlagTry
	return reattachment{l, l.beginMove(n)}, wire.Request{Op: wire.OpAcquire, Flags: flags, LeaseMS: leaseMS, Slots: l.slots, Ticket: l.tie.ticket}
}

func (m reattachment) finish(cl *call) {
	switch l, res := m.l, &cl.res; {
	case !res.final():
	case res.status != wire.StatusGranted:
		l.deny()
	case res.token != l.token: // the old grant had ended, and this is a new one
		l.c.decline(l.key, res, l.named)
		l.deny()
	default:
		l.confirmMove(res, m.move)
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

// confirmMove records that the server has executed m.
func (l *Lock) confirmMove(res *result, m move) {
	w, t := &l.c.scheduler, l.tie
	if t == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if m <= t.stale || l.ended.Load() != nil { // the lock may have moved on to the carrier that ended
		return
	}
	t.detached = false
	if old := t.binding.Load(); old != nil && !res.binding.replaces(old) {
		return
	}
	l.bindLocked(res.binding)
	if m == t.sent && m == t.ordered+1 { // no other move can be executed after it
		t.carriers, t.ordered = append(t.carriers[:0], res.conn), m
	}
}

// alive says whether n can be written to.
func (n *conn) alive() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.why == nil
}
