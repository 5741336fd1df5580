package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/clientside/outage"
)

// Two clusters each grant the same key, so a client acquires nothing while its configured addresses lead to
// two. It stays connected only to the one that it reached first, where its locks are. Cluster IDs can also differ
// within a priority cluster, so nodes that have each other as peers count as one cluster.

// listCheckTime is how long a new client waits for the other addresses, beyond what its first connection took.
const listCheckTime = 250 * time.Millisecond

// listCheck is the state of that wait. It is guarded by Client.mu.
type listCheck struct {
	endsAt instant // 0 before the first connection
	passed bool    // connections may be used
}

// nodeIdentity is what a node has said about itself at a configured address.
type nodeIdentity struct {
	addr, name, instance, cluster string
	peers                         []string
}

func (n *conn) identity() nodeIdentity {
	return nodeIdentity{n.endpoint.addr, n.welcome.node, n.welcome.instance, n.cluster.get(), n.welcome.peers}
}

func (a nodeIdentity) hasPeer(b nodeIdentity) bool {
	return slices.Contains(a.peers, b.name) || slices.Contains(a.peers, b.name+"#"+b.instance)
}

func (a nodeIdentity) isSeparateFrom(b nodeIdentity) bool {
	isSameNode := a.addr == b.addr || (a.instance != "" && a.instance == b.instance)
	return compareClusterIDs(a.cluster, b.cluster) != nil && !isSameNode && !a.hasPeer(b) && !b.hasPeer(a)
}

// twoClustersError is why a connection to found was closed.
type twoClustersError struct{ found, connected nodeIdentity }

func (e *twoClustersError) Error() string {
	return fmt.Sprintf("node %q there and node %q at %s %v (IDs %q and %q): %s", e.found.name, e.connected.name, e.connected.addr,
		outage.ErrTwoClusters, e.found.cluster, e.connected.cluster, outage.AdviceTwoClusters)
}

// checkOneClusterLocked returns a *twoClustersError if a configured address is connected to a node of
// another cluster than found.
func (c *Client) checkOneClusterLocked(found nodeIdentity) error {
	for _, e := range c.endpoints[:c.numConfigured] {
		known := e.lostNode
		if e.conn != nil {
			known = e.conn.identity()
		}
		if found.isSeparateFrom(known) {
			return &twoClustersError{found, known}
		}
	}
	return nil
}

// keepClusterLocked makes n, which has ended, count as connected until the next attempt at its address has ended,
// if the list is refused. A failover can drop all connections to a cluster, and the other one must not take its place.
func (c *Client) keepClusterLocked(n *conn) {
	_, wasRefused := errors.AsType[*twoClustersError](n.closeErr)
	if c.isListRefused.Load() && !wasRefused {
		n.endpoint.lostNode = n.identity()
		n.endpoint.dialNow()
	}
}

// leadsElsewhereLocked reports whether e's last attempt found another cluster than one that counts as connected.
func (e *endpoint) leadsElsewhereLocked() bool {
	refused, ok := errors.AsType[*twoClustersError](e.err)
	return ok && e.c.checkOneClusterLocked(refused.found) != nil
}

// beginListCheckLocked starts the wait for the other addresses, at the first connection.
func (c *Client) beginListCheckLocked() {
	if c.listCheck.passed || c.listCheck.endsAt != 0 {
		return
	}
	wait := listCheckTime + c.connectTime
	c.listCheck.endsAt = c.clock.now().add(wait)
	c.wg.Go(func() {
		select {
		case <-time.After(wait):
			c.mu.Lock()
			defer c.mu.Unlock()
			c.updateUsableLocked()
		case <-c.ctx.Done():
		}
	})
}

// checkListLocked updates isListRefused, and reports whether connections may be used. A new client uses none
// until it knows its cluster: even a release by fencing token would go to either one.
func (c *Client) checkListLocked() bool {
	configured, check := c.endpoints[:c.numConfigured], &c.listCheck
	isRefused := slices.ContainsFunc(configured, (*endpoint).leadsElsewhereLocked)
	if c.isListRefused.Swap(isRefused) != isRefused {
		c.notifyChangedLocked()
	}
	if !check.passed && !isRefused && check.endsAt != 0 {
		check.passed = c.clock.now() >= check.endsAt || !slices.ContainsFunc(configured, (*endpoint).mayLeadElsewhereLocked)
	}
	return check.passed
}

// mayLeadElsewhereLocked reports whether e has yet to respond, and the cluster does not list its address.
func (e *endpoint) mayLeadElsewhereLocked() bool {
	return e.isUntriedLocked() && !slices.ContainsFunc(e.c.nodeSearch.nodes, func(node clusterNode) bool { return node.addr == e.addr })
}

// isRefusedByList reports whether t must not use a connection now.
func (c *Client) isRefusedByList(t *retry) bool { return t.takesLock && c.isListRefused.Load() }
