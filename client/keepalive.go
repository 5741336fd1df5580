package client

import (
	"fmt"
	"time"

	"holdfast/wire"
)

// Between writes, the writer goroutine checks the connection with pings and interrupts calls that
// are past their deadline.

// acquirePingInterval is the longest ping interval while an acquire is pending. A partitioned node
// is replaced after a second: see failover.go.
const acquirePingInterval = time.Second

// firstPingDelay is the longest wait for the first of those pings. With silenceBeforeProbing, it has
// the other nodes probed just after that second.
const firstPingDelay = 750 * time.Millisecond

// pingInterval is how often n is pinged during an acquire. The lease, and a bound lock's
// bindingWindow, count from the last request that was answered before the grant.
func (n *conn) pingInterval(sp *acquireSpec) time.Duration {
	every := min(fromMillis(n.effectiveLeaseMS(sp.leaseMS))/3, acquirePingInterval)
	if sp.flags&wire.FlagBound != 0 {
		every = min(every, n.welcome.bindingWindow/4)
	}
	return max(every, minPingInterval)
}

// ping sends a ping now. The timeout of an earlier one keeps running.
func (n *conn) ping(now instant) {
	n.mu.Lock()
	earlier := n.pingedAt
	n.pingLocked(now)
	if n.lastReadAt < earlier {
		n.pingedAt = earlier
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

// pingSoon requests a ping without the usual delay, because a response is overdue.
func (n *conn) pingSoon() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pingAtLeastLocked(minPingInterval)
}

// minPingInterval keeps tiny leases from causing a flood of pings.
const minPingInterval = time.Millisecond

// pingAtLeastLocked lowers the ping interval to every. A waiter needs recent pings, because its
// lease is counted from the last request answered before the grant.
func (n *conn) pingAtLeastLocked(every time.Duration) {
	if every >= n.pingEvery {
		return
	}
	n.pingEvery = every
	n.rearmWriter()
}

// keepalive runs the ping and deadline checks, and returns the delay until the next is due.
func (n *conn) keepalive() time.Duration {
	return min(n.checkPing(), n.sweepDeadlines())
}

// sweepAtLocked schedules a deadline check no later than limit.
func (n *conn) sweepAtLocked(limit instant) {
	if n.sweepAt != 0 && n.sweepAt <= limit {
		return
	}
	n.sweepAt = limit
	n.rearmWriter()
}

// minSweepInterval limits how often all calls are scanned.
const minSweepInterval = 20 * time.Millisecond

// sweepDeadlines interrupts the calls that are past their deadline, and returns the delay until the
// next scan. An occasional scan is cheaper than a timer per call.
func (n *conn) sweepDeadlines() time.Duration {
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
		case cl == nil || cl.deadline == 0 || cl.handler != nil:
		case cl.deadline <= now:
			cl.interrupt()
			cl.deadline = 0
		case n.sweepAt == 0 || cl.deadline < n.sweepAt:
			n.sweepAt = cl.deadline
		}
	}
	if n.sweepAt == 0 {
		return time.Hour
	}
	n.sweepAt = max(n.sweepAt, now.add(minSweepInterval))
	return n.sweepAt.sub(now)
}

// checkPing sends a ping if one is due, or closes the connection if one has timed out. It returns
// the delay until the next check.
func (n *conn) checkPing() time.Duration {
	now := n.c.clock.now()
	n.mu.Lock()
	if n.isSilentLocked() {
		pinged, superseded := n.pingedAt, n.supersededPing == n.pingedAt
		n.mu.Unlock()
		return n.checkSilence(pinged, now, superseded)
	}
	due := max(n.lastAnsweredSentAt, n.pingedAt).add(n.pingEvery)
	if now < due {
		n.mu.Unlock()
		return due.sub(now)
	}
	n.pingLocked(now)
	next := n.pingEvery
	if n.pingedAt == now { // a ping was sent, so wake up in time to notice a missing pong
		next = min(next, n.c.cfg.pingTimeout, silenceBeforeProbing)
	}
	n.unlockAndWrite()
	return next
}

// isSilentLocked reports whether nothing has been received since the unanswered ping.
func (n *conn) isSilentLocked() bool { return n.pingedAt != 0 && n.lastReadAt < n.pingedAt }

// isSilent reports whether n has stalled. If it has ended since, its requests may yet arrive.
func (n *conn) isSilent() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isSilentLocked()
}

// checkSilence handles a ping that is still unanswered. It closes the connection at the
// ping timeout, or as soon as another node or address is found to serve, and returns the delay
// until the next check.
func (n *conn) checkSilence(pingedAt, now instant, superseded bool) time.Duration {
	silent := now.sub(pingedAt)
	left := n.c.cfg.pingTimeout - silent
	switch {
	case superseded:
		n.close(fmt.Errorf("nothing heard for %v after a ping, and %w", silent, errSuperseded))
		return time.Hour
	case left <= 0:
		n.close(fmt.Errorf("nothing heard for %v after a ping", n.c.cfg.pingTimeout))
		return time.Hour
	case silent < silenceBeforeProbing:
		return min(left, silenceBeforeProbing-silent)
	}
	n.seekSuccessor(pingedAt)
	return min(left, successorProbeInterval)
}

// pingLocked queues a ping and recomputes the ping interval.
func (n *conn) pingLocked(now instant) {
	n.pingEvery = n.c.cfg.pingEvery
	for _, cl := range n.table.calls {
		if cl != nil && cl.pingEvery != 0 {
			n.pingEvery = min(n.pingEvery, cl.pingEvery)
		}
	}
	ping := n.c.calls.get("")
	ping.handler = ignoreResult{}
	if n.enqueueLocked(ping, &wire.Request{Op: wire.OpPing}, now) != nil {
		n.c.calls.put(ping)
		return
	}
	n.pingedAt = now
	n.c.counters.pings.Add(1)
}
