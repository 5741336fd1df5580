package client

import "time"

// An active that falls silent. One that dies or hands over ends its connections,
// but one that is cut off says nothing, and the cluster replaces it after a
// second, long before its connection can be given up for dead. So while a ping
// of the active is unanswered the other nodes are asked, over the connections
// that stand, whether they serve by now. When one does, the silent connection is
// ended, and all that was under way on it goes on there.

const (
	// patientSilence is how long a ping may be unanswered before the others are
	// asked: longer than most networks take, and than most pauses of a process.
	patientSilence = 300 * time.Millisecond
	// seekEvery is how often they are asked until something is heard.
	seekEvery = 250 * time.Millisecond
)

// seekSuccessor asks every other node whether it serves in the place of n's.
func (n *conn) seekSuccessor() {
	c := n.c
	others, found := c.successors(n)
	if found {
		n.succeed()
		return
	}
	now := c.clock.now()
	for _, other := range others {
		other.ask(failover{n}, now)
	}
}

// successors returns a connection to each other node, or found if one of them is
// known to serve. A standby has no successor.
func (c *Client) successors(n *conn) (others []*conn, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.standby || c.active == "" {
		return nil, false
	}
	if c.active != n.name() {
		return nil, true
	}
	c.scoutLocked(c.clock.now(), seekEvery)
	for _, m := range c.endpoints {
		if m.conn != nil && m.conn.name() != c.active {
			others = append(others, m.conn)
		}
	}
	return others, false
}

// failover is the owner of the question whether another node has taken over
// from the one that silent leads to.
type failover struct{ silent *conn }

func (s failover) finish(cl *call) {
	if !cl.served() && !refused(cl.res.err) {
		return
	}
	cl.res.conn.c.serves(cl.res.conn)
	s.silent.succeed()
}

// succeed has n end, unless it has been heard of meanwhile.
func (n *conn) succeed() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.succeeded = n.pinged
	n.rearmWriter()
}
