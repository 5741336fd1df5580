package client

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/wire"
)

// binding watches the bound locks that one connection has confirmed.
//
// The server starts a bound grant's grace when the last connection that carried it ends,
// which the client may not see: a proxy can close one side only. But any response on such
// a connection proves that it was open when the request was sent. From that sending the
// locks count as held for a window of 4/5 of the grace. The binding pings after a quarter
// of the window and closes the connection after half, which leaves the other half to
// reattach.
//
// A redirect closes the binding: a node that has stepped down still answers pings.
type binding struct {
	alarm // of the watchdog, set while it has locks

	n      *conn
	proof  atomic.Int64 // an instant: the sending of the last answered request
	closed atomic.Bool  // proof moves no more

	locks map[*Lock]struct{} // guarded by scheduler.mu

	// Owned by the watchdog's goroutine.
	pinged  instant
	resumed instant // when the alarm last rang late
}

// defaultWindow applies to a node that does not state its grace, which is 5 s by default.
const defaultWindow = 4 * time.Second

// windowOf returns the window for the node that sent a welcome. A grace below a second
// would lose locks to ordinary delays, so it counts as one.
func windowOf(welcome *wire.Reply) time.Duration {
	if welcome.Features&wire.FeatureOptions == 0 {
		return defaultWindow
	}
	return max(milli(welcome.GraceMS), time.Second) / 5 * 4
}

// openBinding returns the binding of a grant that n's reader has just read.
func (n *conn) openBinding() *binding {
	if n.binding == nil {
		n.binding = &binding{n: n}
		n.binding.who = n.binding
	}
	return n.binding
}

// proveBinding is called by the reader, under n.mu, after it has matched responses.
func (n *conn) proveBinding() {
	if n.binding != nil {
		n.binding.proof.Store(int64(n.answered))
	}
}

// closeBinding is called by the reader, under n.mu, at a redirect and at the end.
func (n *conn) closeBinding() {
	if n.binding != nil {
		n.proveBinding()
		n.binding.closed.Store(true)
		n.binding, n.unbound = nil, true
	}
}

// closedBinding returns a binding whose window starts at proof and cannot be renewed.
func closedBinding(n *conn, proof instant) *binding {
	b := &binding{n: n}
	b.who = b
	b.proof.Store(int64(proof))
	b.closed.Store(true)
	return b
}

// replaces reports whether a lock that b has confirmed should leave old. A response that
// was long delayed must not take it from a healthy connection.
func (b *binding) replaces(old *binding) bool {
	return old.closed.Load() || b.proof.Load()+int64(b.n.welcome.window/4) >= old.proof.Load()
}

// bindLocked moves a bound lock to b, or out of its binding if b is nil.
func (l *Lock) bindLocked(b *binding) {
	old := l.tie.binding.Load()
	if !l.isBound() || b == old {
		return
	}
	if old != nil {
		delete(old.locks, l)
	}
	if l.tie.binding.Store(b); b == nil {
		return
	}
	if b.locks == nil {
		b.locks = make(map[*Lock]struct{})
	}
	b.locks[l] = struct{}{}
	l.c.watchdog.set(&b.alarm, max(l.c.clock.now(), instant(b.proof.Load()).add(b.n.welcome.window/4)))
}

// unbound reports whether l is a bound lock whose closed binding has expired.
func (l *Lock) unbound(now instant) bool {
	if !l.isBound() {
		return false
	}
	b := l.tie.binding.Load()
	return b != nil && b.closed.Load() && now >= instant(b.proof.Load()).add(b.n.welcome.window)
}

func (b *binding) ring(now instant) (again instant) {
	c, window := b.n.c, b.n.welcome.window
	c.scheduler.mu.Lock()
	idle, late := len(b.locks) == 0, now.sub(b.at) > window/8 // bindLocked changes b.at under this mutex
	c.scheduler.mu.Unlock()
	if idle {
		return 0
	}
	open, proof := !b.closed.Load(), instant(b.proof.Load())
	// A process that was paused has given the node no chance to respond. It gets one.
	if open && late && b.resumed <= proof {
		b.resumed, b.pinged = now, now
		b.n.ping(now)
	}
	end := proof.add(window)
	if open {
		end = max(end, b.resumed.add(window/4))
	}
	switch {
	case now >= end:
		b.loseAll()
		return 0
	case open:
		return min(b.probe(now, proof), end)
	}
	c.redial() // the usual pause between attempts would use up the window
	return min(now.add(window/8), end)
}

// probe pings a quiet connection and closes a silent one. It returns when to look again.
func (b *binding) probe(now, proof instant) (again instant) {
	window := b.n.welcome.window
	if b.pinged <= proof {
		if due := proof.add(window / 4); now < due {
			return due
		}
		b.pinged = now
		b.n.ping(now)
	}
	if due := max(b.pinged.add(window/4), proof.add(window/2)); now < due {
		return due
	}
	b.n.close(fmt.Errorf("nothing heard for %v while it carries a bound lock", now.sub(proof).Round(time.Millisecond)))
	return now.add(window / 8)
}

// loseAll ends the locks, and leaves the rest to the scheduler.
func (b *binding) loseAll() {
	w := &b.n.c.scheduler
	w.mu.Lock()
	locks := slices.Collect(maps.Keys(b.locks))
	w.mu.Unlock()
	lost := &lostLocks{locks: slices.DeleteFunc(locks, func(l *Lock) bool { return !l.loseQuietly(LostConnection) })}
	lost.who = lost
	w.set(&lost.alarm, w.clock.now())
}

// lostLocks reports the loss of bound locks and releases them, in case the server still has them.
type lostLocks struct {
	alarm
	locks []*Lock
}

func (lost *lostLocks) ring(instant) (again instant) {
	for _, l := range lost.locks {
		l.reportLoss(LostConnection)
		l.releaseLater()
	}
	return 0
}
