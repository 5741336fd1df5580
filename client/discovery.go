package client

import (
	"slices"
	"time"

	"holdfast/wire"
)

// Discovery of the active node. While none is known, all of a client's callers wait for one shared
// discovery, which probes every node with a request that only the active node serves. When a node
// serves it, all callers continue. If each caller probed for itself, a thousand of them would load
// the standbys just when one has to take over.

// discoveryResetAfter is how long after a discovery the next one starts with a fresh backoff. An
// earlier one continues the old backoff; otherwise a node that serves some requests and redirects
// others would be probed in a tight loop.
const discoveryResetAfter = time.Second

// discovery is the state of a client's search for the active node. Its alarm belongs to the
// scheduler; the rest is guarded by Client.mu.
type discovery struct {
	alarm
	c              *Client
	waitingCallers int  // callers waiting for the discovery
	running        bool // its alarm is set
	activeLost     bool // a confirmed active node is gone, and no successor was named
	backoff        backoff
	endedAt        instant // when the last discovery ended; 0 = never
}

// schedule sets the first round for the given time, unless that is 0.
func (d *discovery) schedule(first instant) {
	if first != 0 {
		d.c.registry.setAlarm(&d.alarm, first)
	}
}

// beginLocked starts a discovery and returns the time of its first round, or 0 if one is already
// running.
func (d *discovery) beginLocked(now instant) (first instant) {
	if d.running {
		return 0
	}
	d.running = true
	if d.endedAt != 0 && now.sub(d.endedAt) < discoveryResetAfter {
		return now.add(d.backoff.next())
	}
	if d.activeLost {
		d.backoff, d.activeLost = 0, false
		return now
	}
	d.backoff = relaxedBackoff
	return now.add(d.backoff.next())
}

// resetLocked makes the next discovery start with a fresh backoff, even if one is running or has
// just ended. It is used when the active node's connections have ended: that node must be redialled
// before it can redirect again, so no tight loop can result.
func (d *discovery) resetLocked() {
	if d.activeLost {
		d.running, d.endedAt = false, 0
	}
}

// fire runs one round of probes.
func (d *discovery) fire(now instant) (again instant) {
	c := d.c
	c.mu.Lock()
	if len(*c.usableConns.Load()) > 0 || d.waitingCallers == 0 {
		if d.running {
			d.running, d.endedAt = false, now
		}
		c.mu.Unlock()
		return 0
	}
	nextRedial := c.searchForNodesLocked(now, 0)
	toProbe, toPing := c.probeTargetsLocked(now)
	again = now.add(d.backoff.next())
	if nextRedial != 0 {
		again = min(again, nextRedial)
	}
	c.mu.Unlock()
	for _, n := range toProbe {
		n.sendProbe(discoveryProbe{}, now)
	}
	for _, n := range toPing {
		n.pingSoon()
	}
	return again
}

// probeTargetsLocked returns one connection per node to probe, and the connections with an
// unanswered probe, which are to be pinged. A node that answers the ping but not the probe is
// holding requests until it knows the active node, so it may get the callers' requests too.
func (c *Client) probeTargetsLocked(now instant) (toProbe, toPing []*conn) {
	for _, e := range c.endpoints {
		switch n := e.conn; {
		case n == nil:
		case n.probedAt == 0:
			if !slices.ContainsFunc(toProbe, func(other *conn) bool { return other.nodeName() == n.nodeName() }) {
				n.probedAt = now
				toProbe = append(toProbe, n)
			}
		case n.answeredSince(n.probedAt):
			n.standby = false
		default:
			toPing = append(toPing, n)
		}
	}
	c.updateUsableLocked()
	return toProbe, toPing
}

// answeredSince reports whether a request sent after t has been answered.
func (n *conn) answeredSince(t instant) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lastAnsweredSentAt > t
}

// sendProbe sends a request that only the active node serves. o receives the result.
func (n *conn) sendProbe(o resultHandler, now instant) {
	cl := n.c.calls.get(probeKey)
	cl.handler = o
	if err := n.send(cl, &wire.Request{Op: wire.OpRelease}, now); err != nil {
		cl.res = result{conn: n, err: err}
		n.c.finishCall(cl)
	}
}

// discoveryProbe is the handler of a discovery's probes.
type discoveryProbe struct{}

func (discoveryProbe) finishCall(cl *call) {
	res := &cl.res
	c := res.conn.c
	c.mu.Lock()
	res.conn.probedAt = 0
	c.mu.Unlock()
	switch {
	case cl.servedByActive():
		c.confirmActive(res.conn)
	case res.err == nil:
		c.handleRedirect(res.conn, res.addr, res.node)
	}
}
