package client

import (
	"errors"
	"slices"
	"time"
)

// Failover from a silent active node. A node that crashes or switches over closes its connections,
// but a partitioned one sends nothing. The cluster replaces it after a second, long before its
// connection times out. So while a ping to the active node is unanswered, the client probes the
// other nodes over its existing connections. When one of them serves, the silent connection is
// closed and its requests are retried there. The same goes for other addresses of the same node,
// because only the route may have stalled, as it does when a forwarding standby freezes. Behind a load
// balancer, each connection can have a route of its own.

const (
	// silenceBeforeProbing is how long a ping may be unanswered before the other nodes are probed.
	// It exceeds most network delays and process pauses.
	silenceBeforeProbing = 300 * time.Millisecond
	// successorProbeInterval is how often they are probed while the silence lasts. A new active node
	// does not announce itself, so this adds to a failover.
	successorProbeInterval = 85 * time.Millisecond
	// successorDialInterval is how often a load balancer gets a new connection meanwhile.
	successorDialInterval = 250 * time.Millisecond
)

var errSuperseded = errors.New("another node serves")

// seekSuccessor probes every other route to find out whether it serves in place of n.
func (n *conn) seekSuccessor(pingedAt instant) {
	c := n.c
	others, found := c.successorCandidates(n, pingedAt, n.hasWaitingCall())
	if found {
		n.markSuperseded()
		return
	}
	now := c.clock.now()
	for _, other := range others {
		other.sendProbe(successorProbe{n}, now)
	}
}

// hasWaitingCall reports whether an acquire or a follower waits for a response on n.
func (n *conn) hasWaitingCall() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.table.calls, func(cl *call) bool { return cl != nil && cl.pingEvery != 0 })
}

// successorCandidates returns the connections on other routes, or found if another node
// is already known to be active. If n leads to a standby it returns neither, unless a call still
// waits there for its redirect.
func (c *Client) successorCandidates(n *conn, pingedAt instant, waiting bool) (others []*conn, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (n.standby || c.active == "") && !waiting {
		return nil, false
	}
	if c.active != "" && c.active != n.nodeName() {
		return nil, true
	}
	c.searchForNodesLocked(c.clock.now(), successorDialInterval)
	for _, e := range c.endpoints {
		switch {
		case e.conn == nil || e.conn == n:
		case e.conn.nodeName() != n.nodeName() || e.addr != n.endpoint.addr:
			others = append(others, e.conn)
		case !c.suspectsBalancerLocked(e):
		case e.conn.answeredSince(pingedAt): // so the node is not just paused
			others = append(others, e.conn)
		default:
			e.conn.pingSoon() // if it has stalled too, a new connection is kept
		}
	}
	return others, false
}

// successorProbe handles the response to a probe for the successor of a silent active node.
type successorProbe struct{ silent *conn }

func (p successorProbe) finishCall(cl *call) {
	if !cl.servedByActive() {
		return
	}
	cl.res.conn.c.confirmActive(cl.res.conn)
	p.silent.markSuperseded()
}

// markSuperseded makes the writer goroutine close n, unless n has received something in the
// meantime.
func (n *conn) markSuperseded() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.supersededPing = n.pingedAt
	n.rearmWriter()
}

// endedForSuccessor reports whether n was closed because another route serves.
func (n *conn) endedForSuccessor() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return errors.Is(n.closeErr, errSuperseded)
}
