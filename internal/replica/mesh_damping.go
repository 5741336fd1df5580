package replica

import (
	"slices"
	"time"
)

// failbackDamping lengthens the failback delay after each failback, so that a flapping node does
// not keep moving the active role.
type failbackDamping struct {
	history   []Time // failbacks within dampingWindow, oldest first
	suspended bool   // an explicit switchover has suspended failback
	// suspendedFor is the bypassed process, whose restart ends the suspension.
	suspendedFor Incarnation
	requestedAt  Time
	requested    bool // requestedAt is set
}

// recordFailback records a failback at t.
func (d *failbackDamping) recordFailback(t Time) {
	d.history = append(d.history, t)
	if len(d.history) > maxFailbackHistory {
		d.history = slices.Delete(d.history, 0, 1)
	}
}

// ages returns how long ago each recent failback was. Peers are sent ages because a Time is local
// to one process.
func (d *failbackDamping) ages(now Time) []time.Duration {
	d.prune(now)
	ages := make([]time.Duration, 0, len(d.history))
	for _, t := range d.history {
		ages = append(ages, now.Sub(t))
	}
	return ages
}

func (d *failbackDamping) prune(now Time) {
	for len(d.history) > 0 && now.Sub(d.history[0]) >= dampingWindow {
		d.history = slices.Delete(d.history, 0, 1)
	}
}

// adoptHistory copies the active node's failback history, unless it is shorter, so that the history
// survives that node.
func (d *failbackDamping) adoptHistory(now Time, ages []time.Duration) {
	if len(ages) < len(d.history) {
		return
	}
	d.history = d.history[:0]
	for _, a := range ages {
		if a < dampingWindow {
			d.history = append(d.history, now.Add(-a))
		}
	}
	slices.Sort(d.history)
}

// inherit takes over the failback history and suspension from the previous active node in a
// switchover.
func (d *failbackDamping) inherit(now Time, a *Activate) {
	d.history = d.history[:0]
	d.adoptHistory(now, a.FailbackAges)
	d.suspended, d.suspendedFor = a.FailbackSuspended, a.SuspendedFor
	if a.Why == WhyFailback {
		d.recordFailback(now)
	}
}

// handleRestart ends the suspension if old is the process that it applied to.
func (d *failbackDamping) handleRestart(old Incarnation) {
	if d.suspended && d.suspendedFor == old {
		d.suspended = false
	}
}

// delay returns how long a node must be in sync before failback: base, doubled for each recent
// failback.
func (d *failbackDamping) delay(now Time, base time.Duration) time.Duration {
	d.prune(now)
	delay := base
	for range d.history {
		if delay >= maxFailbackDelay {
			break
		}
		delay = min(2*delay, maxFailbackDelay)
	}
	return delay
}

// failbackSuspendedFor returns the process that must not fail back after a switchover to the given
// node, or 0 if failback stays enabled. That is a process of higher priority than the target, which
// this or an earlier explicit switchover bypassed.
func (m *peerMesh) failbackSuspendedFor(to Rank, why Why) Incarnation {
	d, bypassed := &m.damping, Incarnation(0)
	explicit := why == WhyOperator || why == WhyUnreachable
	for r := range to {
		p := &m.peers[r]
		switch {
		case d.suspended && p.hello.Incarnation == d.suspendedFor:
			return d.suspendedFor
		case !explicit:
		case r == m.self:
			bypassed = m.cfg.Incarnation
		case bypassed == 0 && m.isAlive(r):
			bypassed = p.hello.Incarnation
		}
	}
	return bypassed
}

// FailbackSuspended reports whether an explicit switchover has suspended failback, according to the
// active node.
func (m *peerMesh) FailbackSuspended() bool {
	switch r := m.knownActive(); r {
	case m.self:
		return m.damping.suspended
	case Nobody:
		return false
	default:
		return m.peers[r].heartbeat.FailbackSuspended
	}
}
