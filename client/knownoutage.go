package client

import (
	"slices"
	"time"
)

// A try, or a short wait, allows for a failover. If each allowed for one of its own, every call in a long
// outage would take seconds, and a service would run out of threads. So that time counts once, from the
// loss of the active node. After it, a call gets only the time for one fresh attempt to reach a node.

const (
	// freshAttemptTime is that time, beyond what the latest connection took.
	freshAttemptTime = 500 * time.Millisecond
	// unrefutedTime is how long a node that was only named as active must have counted as such for its loss to
	// begin a new outage. An idle client confirms no node, and a busy one refutes a wrong redirect at once.
	unrefutedTime = time.Second
)

// beginOutage records that a node has announced its step-down, whether or not it was known to be active.
func (c *Client) beginOutage() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outageBeganAt = c.clock.now()
}

// searchEndLocked returns when t gives up looking for an active node.
func (c *Client) searchEndLocked(t *retry) instant {
	end := t.searchingSince.add(t.searchTimeout)
	if !t.isShort {
		return end
	}
	end = max(end, t.searchingSince.add(freshAttemptTime+c.connectTime))
	began := max(min(c.outageBeganAt, t.searchingSince), t.restartedAt) // a node may be found and lost again and again
	if c.activeConfirmed.Load() {                                       // it responds, but cannot serve now
		began = t.searchingSince
	}
	if began == 0 {
		return end
	}
	return max(end, began.add(failoverAllowance))
}

// dialAfreshLocked has every configured address without a connection dialled now, unless the regular attempts
// of a failover will do.
func (c *Client) dialAfreshLocked(now instant) {
	attemptTime := freshAttemptTime + c.connectTime
	if c.outageBeganAt != 0 && now.add(attemptTime) < c.outageBeganAt.add(failoverAllowance) {
		return
	}
	for _, e := range c.endpoints[:len(c.cfg.addrs)] {
		if e.conn != nil || e.isUntriedLocked() {
			continue
		}
		e.dialNow()
		select {
		case e.overlapNow <- attemptTime:
		default:
		}
	}
}

// allFailedSinceLocked reports whether an attempt that began at or after t has failed at every configured address.
func (c *Client) allFailedSinceLocked(t instant) bool {
	return !slices.ContainsFunc(c.endpoints[:len(c.cfg.addrs)], func(e *endpoint) bool { return e.failedDialAt < t })
}
