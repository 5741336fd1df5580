package client

import "time"

// Where nodes say that the active is.

// maxFollowed bounds the connections to addresses that nodes have named; at
// the bound no more are opened and the configured addresses are asked instead.
const maxFollowed = 8

// maxHops is how many redirects are followed in a row. Nodes that send a client
// in a circle are left to the discovery.
const maxHops = 3

// leadToLocked makes the node at addr, called node, the active if it is connected.
// Otherwise it dials both addr and the address where the node was last seen: addr may be
// meant for another network, or the node may have moved.
func (c *Client) leadToLocked(addr, node string) {
	m := c.findLocked(addr, node)
	switch {
	case m == nil:
		c.followLocked(addr)
	case m.conn != nil && c.hearsay < maxHops:
		c.hearsay++
		c.discovery.lost = false
		c.setActiveLocked(m.conn.name())
	case m.conn != nil: // perhaps a circle: the discovery finds out
	default:
		m.dialNow()
		c.followLocked(addr)
	}
}

// minKick keeps an address that nodes name, but which cannot be reached, from
// being dialled over and over. It is the time for which a client may miss a
// node that has just restarted and was made the active at once.
const minKick = 250 * time.Millisecond

// findLocked returns the endpoint that leads to a node: by name where it is
// known, configured before followed, connected before not; else by address.
func (c *Client) findLocked(addr, node string) (best *endpoint) {
	rank := func(m *endpoint) (r int) {
		switch {
		case node != "" && m.node == node:
			r = 4
		case m.addr == addr:
			r = 4
		default:
			return 0
		}
		if m.conn != nil {
			r += 2
		}
		if !m.followed {
			r++
		}
		return r
	}
	high := 0
	for _, m := range c.endpoints {
		if r := rank(m); r > high {
			best, high = m, r
		}
	}
	return best
}

// followLocked opens a connection to an address that a node has named.
func (c *Client) followLocked(addr string) {
	if c.down || !isDialable(addr) || !c.mayDialLocked(addr) || len(c.endpoints)-c.configured-c.scoutsLocked() >= maxFollowed {
		return
	}
	if until, known := c.unreachable[addr]; known && c.clock.now() < until {
		return
	}
	c.startLocked(&endpoint{c: c, addr: addr, followed: true, kick: make(chan struct{}, 1)})
}

// removeFollowed takes a followed endpoint out once it has ended. An address
// that was dialled in vain is not dialled again at once, whoever names it.
func (c *Client) removeFollowed(m *endpoint, served bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, other := range c.endpoints {
		if other == m {
			c.endpoints = append(c.endpoints[:i], c.endpoints[i+1:]...)
			break
		}
	}
	now := c.clock.now()
	for addr, until := range c.unreachable {
		if until <= now {
			delete(c.unreachable, addr)
		}
	}
	if !served && len(c.unreachable) < maxFollowed {
		c.unreachable[m.addr] = now.add(minKick)
	}
}
