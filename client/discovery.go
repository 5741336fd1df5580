package client

import (
	"slices"
	"time"

	"holdfast/wire"
)

// Discovery of the active node. While no node is known to serve, all callers of a
// client wait for one discovery, which asks every node by a request that only an
// active serves. Whoever answers it is the active, and all go on at once. Were
// each caller to ask for itself, a thousand of them would keep the standbys busy
// at the very moment when one of them is to take over.

// steadyDiscovery is how long ago the last discovery must have ended for the next to
// begin anew. Otherwise it goes on with the pauses of the last one, or a node that
// serves some requests and turns others away would be asked without end.
const steadyDiscovery = time.Second

// discovery is the one of a client. Its alarm is the scheduler's, the rest is guarded
// by Client.mu.
type discovery struct {
	alarm
	c       *Client
	callers int  // that wait for it
	running bool // its alarm is set
	lost    bool // an active that had served is gone, and no other was named
	pauses  backoff
	ended   instant // when the last one did; 0 = there was none
}

// set has the first round be at first, unless that is 0.
func (s *discovery) set(first instant) {
	if first != 0 {
		s.c.scheduler.set(&s.alarm, first)
	}
}

// beginLocked begins a discovery and returns when its first round is due; 0 = one
// is under way.
func (s *discovery) beginLocked(now instant) (first instant) {
	if s.running {
		return 0
	}
	s.running = true
	if s.ended != 0 && now.sub(s.ended) < steadyDiscovery {
		return now.add(s.pauses.next())
	}
	if s.lost {
		s.pauses, s.lost = 0, false
		return now
	}
	s.pauses = calm
	return now.add(s.pauses.next())
}

// forgetLocked has the next discovery begin anew, however lately there was one, or
// still is. That is for an active whose connections have ended: it has to be
// dialled before it can turn anybody away again.
func (s *discovery) forgetLocked() {
	if s.lost {
		s.running, s.ended = false, 0
	}
}

// ring makes one round.
func (s *discovery) ring(now instant) (again instant) {
	c := s.c
	c.mu.Lock()
	if len(*c.usable.Load()) > 0 || s.callers == 0 {
		if s.running {
			s.running, s.ended = false, now
		}
		c.mu.Unlock()
		return 0
	}
	c.scoutLocked(now, 0)
	ask, doubt := c.toAskLocked(now)
	again = now.add(s.pauses.next())
	c.mu.Unlock()
	for _, n := range ask {
		n.ask(question{}, now)
	}
	for _, n := range doubt {
		n.doubt()
	}
	return again
}

// toAskLocked returns a connection to each node, and those that have not answered
// yet: they are pinged. A node that answers the ping alone keeps what it is asked
// until it knows who serves, and may have the callers' requests as well.
func (c *Client) toAskLocked(now instant) (ask, doubt []*conn) {
	for _, m := range c.endpoints {
		switch n := m.conn; {
		case n == nil:
		case n.asked == 0:
			if !slices.ContainsFunc(ask, func(other *conn) bool { return other.name() == n.name() }) {
				n.asked = now
				ask = append(ask, n)
			}
		case n.provedAfter(n.asked):
			n.standby = false
		default:
			doubt = append(doubt, n)
		}
	}
	c.relistLocked()
	return ask, doubt
}

// provedAfter says whether something was answered that was sent after t.
func (n *conn) provedAfter(t instant) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.answered > t
}

// ask finds out for o whether the node of n serves.
func (n *conn) ask(o owner, now instant) {
	cl := n.c.calls.get(probeKey)
	cl.owner = o
	if err := n.send(cl, &wire.Request{Op: wire.OpRelease}, now); err != nil {
		cl.res = result{conn: n, err: err}
		n.c.finish(cl)
	}
}

// question is the owner of what a discovery asks.
type question struct{}

func (question) finish(cl *call) {
	res := &cl.res
	c := res.conn.c
	c.mu.Lock()
	res.conn.asked = 0
	c.mu.Unlock()
	switch {
	case cl.served() || refused(res.err):
		c.serves(res.conn)
	case res.err == nil:
		c.moved(res.conn, res.addr, res.node)
	}
}
