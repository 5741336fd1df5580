package client

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/wire"
)

// Who is connected and who serves. The pool is the Client's fields under mu;
// callers read only the list of usable connections, which is replaced as a
// whole whenever something changes.

// pick returns the next usable connection, or nil.
func (c *Client) pick() *conn {
	usable := *c.usable.Load()
	if len(usable) == 0 {
		return nil
	}
	return usable[c.turn.Add(1)%uint64(len(usable))]
}

// relistLocked finds the usable connections anew: those to the active, or while
// none is known to be it, all that are not known to be standbys.
func (c *Client) relistLocked() {
	var actives, candidates []*conn
	for _, m := range c.endpoints {
		switch {
		case m.conn == nil || m.conn.standby:
		case m.conn.name() == c.active:
			actives = append(actives, m.conn)
		default:
			candidates = append(candidates, m.conn)
		}
	}
	if len(actives) > 0 {
		candidates = actives
	}
	c.known.Store(c.active != "" && c.hearsay == 0)
	if !slices.Equal(candidates, *c.usable.Load()) {
		c.usable.Store(&candidates)
		c.changedLocked()
	}
}

// changedLocked tells whoever waits for a change.
func (c *Client) changedLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// setActiveLocked makes the node called name the active.
func (c *Client) setActiveLocked(name string) {
	c.active = name
	for _, m := range c.endpoints {
		if m.conn != nil && m.conn.name() == name {
			m.conn.standby = false
		}
	}
}

// loseActiveLocked notes that the active is none any more.
func (c *Client) loseActiveLocked() {
	c.discovery.lost = c.hearsay == 0
	c.active, c.served = "", c.clock.now()
}

// attempt notes that m is about to be dialled.
func (c *Client) attempt(m *endpoint) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m.unkick()
	m.dialled = c.clock.now()
}

// unkick forgets that m was asked to dial: it does, or has.
func (m *endpoint) unkick() {
	select {
	case <-m.kick:
	default:
	}
}

// redial has the configured addresses without a connection dialled now.
func (c *Client) redial() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.endpoints[:c.configured] {
		if m.conn == nil {
			m.dialNow()
		}
	}
}

// dialNow ends the pause before m's next attempt, as far as minKick allows.
func (m *endpoint) dialNow() {
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

// adopt keeps nc where Close finds it; false means that Close has been.
func (c *Client) adopt(m *endpoint, nc net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down {
		return false
	}
	m.nc = nc
	return true
}

// attemptFailed notes that m could not be connected.
func (c *Client) attemptFailed(m *endpoint, err error) {
	c.mu.Lock()
	first := m.err == nil || m.err.Error() != err.Error()
	m.nc, m.err = nil, err
	c.failures.Add(1)
	c.changedLocked()
	c.mu.Unlock()
	if first && c.ctx.Err() == nil {
		c.cfg.log.Warn("cannot connect", "addr", m.addr, "err", err)
	}
}

// joined takes n in.
func (c *Client) joined(n *conn) {
	w := &n.welcome
	c.mu.Lock()
	n.m.conn, n.m.node, n.m.err, n.m.since = n, w.node, nil, time.Now()
	n.standby = w.role != wire.RoleActive
	n.m.unkick()
	active := c.active
	rivals := c.rivalsLocked(n)
	switch {
	case len(rivals) > 0: // it stays
	case !n.standby:
		c.active, c.hearsay = n.name(), 0
	case c.active == "" && w.active != "":
		c.leadToLocked(w.active, w.activeNode)
	}
	changed := c.active != active
	c.relistLocked()
	c.changedLocked()
	c.mu.Unlock()
	c.count.connects.Add(1)
	c.cfg.log.Info("connected", "addr", n.m.addr, "node", w.node, "role", w.role)
	c.emit(Event{Kind: EventConnected, Addr: n.m.addr, Node: w.node})
	if changed {
		c.activeChanged(n.m.addr, n.name())
	}
	for _, other := range rivals {
		other.doubt()
	}
}

// rivalsLocked returns the connections to the active if n leads to another node that says it is
// the active. While a cluster is split both may be right, and locks are known only where they were
// taken: so the client stays, unless the first turns out to be silent.
func (c *Client) rivalsLocked(n *conn) (rivals []*conn) {
	if n.standby || c.hearsay > 0 || c.active == n.name() {
		return nil
	}
	for _, m := range c.endpoints {
		if m.conn != nil && m.conn.name() == c.active {
			rivals = append(rivals, m.conn)
		}
	}
	return rivals
}

// left takes n out.
func (c *Client) left(n *conn) {
	c.mu.Lock()
	if n.m.conn != n {
		c.mu.Unlock()
		return
	}
	n.m.conn, n.m.nc, n.m.err, n.m.since = nil, nil, n.why, time.Now()
	if n.name() == c.active && !c.connectedLocked(c.active) {
		c.loseActiveLocked()
		c.discovery.forgetLocked()
	}
	c.relistLocked()
	c.changedLocked()
	c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.cfg.log.Info("disconnected", "addr", n.m.addr, "node", n.welcome.node, "err", n.why)
	}
	c.emit(Event{Kind: EventDisconnected, Addr: n.m.addr, Node: n.welcome.node, Err: n.why})
}

func (c *Client) connectedLocked(name string) bool {
	for _, m := range c.endpoints {
		if m.conn != nil && m.conn.name() == name {
			return true
		}
	}
	return false
}

// moved acts on the word of n that it is not the active, and who is.
func (c *Client) moved(n *conn, addr, node string) {
	c.mu.Lock()
	before := c.active
	c.scouting.unlisted = node != "" && !slices.ContainsFunc(c.endpoints[:c.configured], func(m *endpoint) bool { return m.node == node })
	if n.m.conn == n { // else it speaks of the past
		c.standDownLocked(n.name())
	}
	if c.active == "" && addr != "" {
		c.leadToLocked(addr, node)
	}
	after := c.active
	c.relistLocked()
	c.mu.Unlock()
	if after != before && after != "" {
		c.activeChanged(addr, after)
	}
}

// standDownLocked notes that the node called name is not the active, whichever
// of its connections said so.
func (c *Client) standDownLocked(name string) {
	if c.active == name {
		c.loseActiveLocked()
	}
	for _, m := range c.endpoints {
		if m.conn != nil && m.conn.name() == name {
			m.conn.standby = true
		}
	}
}

// startLocked adds m and lets it run.
func (c *Client) startLocked(m *endpoint) {
	c.endpoints = append(c.endpoints, m)
	c.wg.Add(1)
	go m.run(c.ctx)
}

// triedLocked lists the configured addresses with what is wrong with each.
func (c *Client) triedLocked() string {
	var b strings.Builder
	seen := make(map[string]bool)
	for _, m := range c.endpoints {
		if m.followed || seen[m.addr] {
			continue
		}
		seen[m.addr] = true
		if b.Len() > 0 {
			b.WriteString("; ")
		}
		fmt.Fprintf(&b, "%s: %s", m.addr, m.stateLocked())
	}
	return b.String()
}

// stateLocked says in a few words what became of the last attempt.
func (m *endpoint) stateLocked() string {
	switch {
	case m.conn != nil && m.conn.standby:
		return "a standby"
	case m.conn != nil:
		return "connected, but it has not answered"
	case m.err != nil:
		return m.err.Error()
	}
	return "not connected yet"
}

// untriedLocked says whether the first attempt to reach a configured address is
// still under way: failures of another one, dialled again and again, do not count
// for it.
func (c *Client) untriedLocked() bool {
	return c.scouting.untried > 0 || slices.ContainsFunc(c.endpoints, func(m *endpoint) bool { return !m.followed && m.conn == nil && m.err == nil })
}

// refusalLocked returns the refusal if every configured address refuses us.
func (c *Client) refusalLocked() (refusal error) {
	for _, m := range c.endpoints {
		if m.followed {
			continue
		}
		if m.conn != nil || m.err == nil || !isRefusal(m.err) {
			return nil
		}
		refusal = m.err
	}
	return refusal
}
