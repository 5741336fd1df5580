package client

import (
	"fmt"
	"time"

	"holdfast/wire"
)

// What the writer goroutine does between writes: it keeps the connection proved
// alive with pings, and wakes callers whose time is up.

// waitingPing is the longest silence while an acquire is under way. A node that
// is cut off, rather than dead, is replaced after a second: see failover.go.
const waitingPing = time.Second

// pingInterval is how often n is pinged during an acquire. The lease, and the window of
// a bound lock, count from the last request that was answered before the grant.
func (n *conn) pingInterval(sp *spec) time.Duration {
	every := min(milli(n.leaseMS(sp.leaseMS))/3, waitingPing)
	if sp.flags&wire.FlagBound != 0 {
		every = min(every, n.welcome.window/4)
	}
	return max(every, minPing)
}

// ping sends a ping now. The timeout of an earlier one keeps running.
func (n *conn) ping(now instant) {
	n.mu.Lock()
	earlier := n.pinged
	n.pingLocked(now)
	if n.heard < earlier {
		n.pinged = earlier
	}
	n.rearmWriter()
	n.unlockAndWrite()
}

// rearmWriter makes the writer goroutine call keepalive.
func (n *conn) rearmWriter() {
	select {
	case n.rearm <- struct{}{}:
	default:
	}
}

// doubt has a ping sent now: something was not answered in time.
func (n *conn) doubt() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pingAtLeastLocked(minPing)
}

// minPing keeps tiny leases from turning pings into load.
const minPing = time.Millisecond

// pingAtLeastLocked makes sure that nothing goes unanswered for longer than
// every while somebody waits: that is what a grant's Until is counted from.
func (n *conn) pingAtLeastLocked(every time.Duration) {
	if every >= n.pingEvery {
		return
	}
	n.pingEvery = every
	n.rearmWriter()
}

// keepalive does what is due, and says when to come again.
func (n *conn) keepalive() time.Duration {
	return min(n.checkPing(), n.sweep())
}

// sweepAtLocked makes sure that a call with that limit is not waited for longer.
func (n *conn) sweepAtLocked(limit instant) {
	if n.sweepAt != 0 && n.sweepAt <= limit {
		return
	}
	n.sweepAt = limit
	n.rearmWriter()
}

// minSweep bounds how often all calls are looked through.
const minSweep = 20 * time.Millisecond

// sweep rouses the callers whose calls are past their limit. One look at all
// calls now and then is cheaper than a timer for each.
func (n *conn) sweep() time.Duration {
	now := n.c.clock.now()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sweepAt > now {
		return n.sweepAt.sub(now)
	}
	if n.sweepAt == 0 {
		return time.Hour
	}
	n.sweepAt = 0
	for _, cl := range n.table.calls {
		switch {
		case cl == nil || cl.limit == 0 || cl.owner != nil:
		case cl.limit <= now:
			cl.rouse()
			cl.limit = 0
		case n.sweepAt == 0 || cl.limit < n.sweepAt:
			n.sweepAt = cl.limit
		}
	}
	if n.sweepAt == 0 {
		return time.Hour
	}
	n.sweepAt = max(n.sweepAt, now.add(minSweep))
	return n.sweepAt.sub(now)
}

// checkPing sends a ping if one is due, or ends a connection that left one
// unanswered. It returns when to come again.
func (n *conn) checkPing() time.Duration {
	now := n.c.clock.now()
	n.mu.Lock()
	if n.pinged != 0 && n.heard < n.pinged {
		pinged, succeeded := n.pinged, n.succeeded == n.pinged
		n.mu.Unlock()
		return n.checkSilence(now.sub(pinged), succeeded)
	}
	due := max(n.answered, n.pinged).add(n.pingEvery)
	if now < due {
		n.mu.Unlock()
		return due.sub(now)
	}
	n.pingLocked(now)
	next := n.pingEvery
	if n.pinged == now { // its answer is waited for no longer than this
		next = min(next, n.c.cfg.pingTimeout, patientSilence)
	}
	n.unlockAndWrite()
	return next
}

// checkSilence ends a connection that has been silent for so long after a ping
// if that is too long, or as soon as another node is found to serve.
func (n *conn) checkSilence(silent time.Duration, succeeded bool) time.Duration {
	left := n.c.cfg.pingTimeout - silent
	switch {
	case succeeded:
		n.close(fmt.Errorf("nothing heard for %v after a ping, and another node serves", silent))
		return time.Hour
	case left <= 0:
		n.close(fmt.Errorf("nothing heard for %v after a ping", n.c.cfg.pingTimeout))
		return time.Hour
	case silent < patientSilence:
		return min(left, patientSilence-silent)
	}
	n.seekSuccessor()
	return min(left, seekEvery)
}

// pingLocked sends a ping, and finds anew how often that must be.
func (n *conn) pingLocked(now instant) {
	n.pingEvery = n.c.cfg.pingEvery
	for _, cl := range n.table.calls {
		if cl != nil && cl.pingEvery != 0 {
			n.pingEvery = min(n.pingEvery, cl.pingEvery)
		}
	}
	ping := n.c.calls.get("")
	ping.owner = ignore{}
	if n.enqueueLocked(ping, &wire.Request{Op: wire.OpPing}, now) != nil {
		n.c.calls.put(ping)
		return
	}
	n.pinged = now
	n.c.count.pings.Add(1)
}
