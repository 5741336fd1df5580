package client

import (
	"time"

	"holdfast/internal/clientside/outage"
)

// noActiveError lists the nodes that were tried. It matches ErrNoActive, and also ErrUnauthorized
// or ErrUpgradeNeeded if every node refused the client or is too old.
type noActiveError struct {
	tried          string
	hasNodeReason  bool  // tried quotes why a node does not serve
	hasNoPeers     bool  // tried quotes the refusal of a standalone node
	hasTwoClusters bool  // tried says that the addresses lead to two clusters
	isLookingUp    bool  // tried has an address whose first lookup is in flight
	tokenRefused   bool  // a node refused the auth token, and none accepted it
	refusal        error // may be nil
}

func (e *noActiveError) Error() string {
	if e.tokenRefused {
		return ErrUnauthorized.Error() + ": " + e.tried
	}
	return ErrNoActive.Error() + ": " + e.tried
}

func (e *noActiveError) Is(target error) bool {
	switch target {
	case outage.ErrNodeReason:
		return e.hasNodeReason || e.hasNoPeers || e.hasTwoClusters
	case outage.ErrTwoClusters:
		return e.hasTwoClusters
	case outage.ErrLookingUp:
		return e.isLookingUp
	case outage.ErrNoPeers:
		return e.hasNoPeers
	}
	return target == ErrNoActive
}

func (e *noActiveError) Unwrap() error { return e.refusal }

// awaitConn returns a usable connection, and waits for one if necessary. Its error is ErrClosed or
// a *noActiveError.
func (c *Client) awaitConn(t *retry) (*conn, error) {
	if t.urgent {
		c.urgentWaiters.Add(1)
		defer c.urgentWaiters.Add(-1)
	}
	for {
		c.allowForFirstLookups(t)
		if n := c.pickConnFor(t); n != nil {
			return n, nil
		}
		if err := c.awaitPoolChange(t); err != nil {
			return nil, err
		}
	}
}

// awaitPoolChange starts a discovery and waits for the pool to change. It fails if t should give
// up.
func (c *Client) awaitPoolChange(t *retry) error {
	now := c.clock.now()
	c.mu.Lock()
	if t.searchingSince == 0 {
		t.searchingSince = now
		c.beginSearchLocked(t, now)
	}
	changed := c.poolChanged
	connected := c.anyConnectedLocked()
	err := c.checkGiveUpLocked(t, now, connected)
	if err != nil || (len(*c.usableConns.Load()) > 0 && !c.isRefusedByList(t)) {
		c.mu.Unlock()
		return err
	}
	overdue := c.isOverdueLocked(t, now, connected)
	if t.urgent { // a failed dial changes the pool, so this asks again
		for _, e := range c.endpoints[:len(c.cfg.addrs)] {
			if e.conn == nil {
				e.dialWithin(c.cfg.retryEvery)
			}
		}
	}
	limit := c.failoverTimeLeftLocked(t, now) // 0: wait until a connection attempt ends
	if left := c.searchEndLocked(t).sub(now); connected || (t.isShort && (limit == 0 || left < limit)) {
		limit = max(left, 0) // 0 only for a retry that never gives up, or while a first attempt runs
	}
	c.discovery.waitingCallers++
	first := c.discovery.beginLocked(now)
	c.mu.Unlock()
	c.discovery.schedule(first)
	if overdue {
		c.logOutage(t)
	}
	proceed := c.sleep(t, changed, limit)
	c.mu.Lock()
	c.discovery.waitingCallers--
	c.mu.Unlock()
	if woke := c.clock.now(); t.restartedAt == 0 && limit > 0 && woke.sub(now.add(limit)) >= stallThreshold {
		t.searchingSince, t.restartedAt = 0, woke
	}
	if !proceed {
		return c.noActiveErr()
	}
	return nil
}

// beginSearchLocked starts the dials that t cannot wait for.
func (c *Client) beginSearchLocked(t *retry, now instant) {
	if t.isShort {
		c.dialAfreshLocked(now)
	}
	for _, e := range c.endpoints[:c.numConfigured] {
		if e.leadsElsewhereLocked() { // that cluster may have been stopped
			e.dialNow()
		}
	}
}

// checkGiveUpLocked returns an error if t should give up: it is overdue, or every configured address
// has refused.
func (c *Client) checkGiveUpLocked(t *retry, now instant, connected bool) error {
	if c.closing.Load() {
		return ErrClosed
	}
	refusal := c.refusalLocked()
	if refusal == nil && (t.neverGiveUp || !c.isOverdueLocked(t, now, connected)) {
		return nil
	}
	return c.describeOutageLocked(refusal)
}

// isOverdueLocked reports whether t has met more than a failover: the addresses lead to two clusters, the
// search has taken too long, or every configured address has failed.
func (c *Client) isOverdueLocked(t *retry, now instant, connected bool) bool {
	switch {
	case c.isListRefused.Load() && (t.takesLock || !c.listCheck.passed):
		return true
	case c.hasUntriedLocked():
		return false
	case (connected || t.isShort) && now >= c.searchEndLocked(t):
		return true
	case connected || c.failoverTimeLeftLocked(t, now) > 0:
		return false
	case t.isShort:
		return c.allFailedSinceLocked(t.searchingSince)
	}
	return c.dialFailures.Load()-t.dialFailuresAtStart >= uint64(c.numConfigured)
}

// outageRecovery is how long a node must stay active to end an outage, so that a crash loop is logged once.
const outageRecovery = time.Second

// logOutage logs, once per outage, that t goes on where other calls fail. It would otherwise look like a
// wait for a key that is taken. Releases and extensions report their own failures.
func (c *Client) logOutage(t *retry) {
	if !t.acquiring && t.until != 0 {
		return
	}
	c.mu.Lock()
	if c.outageLogged {
		c.mu.Unlock()
		return
	}
	c.outageLogged = true
	err := c.describeOutageLocked(nil)
	c.mu.Unlock()
	c.cfg.logOrDefault().Warn("still waiting", "err", err)
}

// failoverTimeLeftLocked returns how much of failoverAllowance remains for t.
func (c *Client) failoverTimeLeftLocked(t *retry, now instant) time.Duration {
	began := max(c.activeLostAt, t.restartedAt)
	if began == 0 {
		return 0
	}
	return max(began.add(failoverAllowance).sub(now), 0)
}

// anyConnectedLocked reports whether any node is connected.
func (c *Client) anyConnectedLocked() bool {
	for _, e := range c.endpoints {
		if e.conn != nil {
			return true
		}
	}
	return false
}

func (c *Client) noActiveErr() error {
	if c.closing.Load() {
		return ErrClosed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.describeOutageLocked(c.refusalLocked())
}
