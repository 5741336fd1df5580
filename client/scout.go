package client

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// Scouts are extra connections to the nodes that the configured ones do not reach: the
// other addresses of a DNS name, the nodes behind a TCP load balancer, and the nodes that
// the cluster reports. They disturb no existing connection, their failures are not
// reported, and they are not redialled: discovery starts new ones as needed.

const (
	maxScouts   = 24 // eight dual-stack nodes, and eight more behind a balancer
	lookupEvery = time.Second
)

// scouting is guarded by Client.mu.
type scouting struct {
	resolving map[string]bool // configured addresses with a lookup in flight
	lookedUp  instant         // when the last lookups began; 0 = never
	untried   int             // lookups and scouts from the client's start that are still in flight
	unlisted  bool            // the node last named as active has not been seen at a configured address

	nodes        []clusterNode // as last reported; empty from older nodes and single ones
	nodesDialled instant
}

// scoutLocked looks for more ways to the active node, which is unknown or silent. A
// suspected balancer that has answered before is dialled, unless that was done within the
// given time.
func (c *Client) scoutLocked(now instant, every time.Duration) {
	c.scoutNamesLocked(now)
	c.scoutNodesLocked(now)
	suspected := c.scouting.unlisted || c.missesNodesLocked()
	for _, e := range c.endpoints[:len(c.cfg.addrs)] {
		due := e.node != "" && now.sub(e.dialled) >= every
		if !suspected || c.isOneNodeLocked(e.addr) { // a standby may still hide a balancer; wait longer than a failover takes, to spare it
			due = c.active == "" && e.conn != nil && now.sub(max(e.dialled, c.served)) >= c.cfg.reconnect
		}
		if due {
			e.dialled = now
			c.startScoutLocked(&endpoint{addr: e.addr}, false)
		}
	}
}

// scoutNodesLocked dials the reported nodes that have no connection.
func (c *Client) scoutNodesLocked(now instant) {
	s := &c.scouting
	if s.nodesDialled != 0 && now.sub(s.nodesDialled) < minKick {
		return
	}
	s.nodesDialled = now
	for _, node := range s.nodes {
		if !c.connectedLocked(node.name) && c.mayDialLocked(node.addr) {
			c.startScoutLocked(&endpoint{addr: node.addr, instance: node.instance}, false)
		}
	}
}

// scoutNamesLocked resolves the configured names and dials each of their addresses.
func (c *Client) scoutNamesLocked(now instant) {
	s := &c.scouting
	initial := s.lookedUp == 0
	if c.down || c.cfg.lookup == nil || !initial && now.sub(s.lookedUp) < lookupEvery {
		return
	}
	s.lookedUp = now
	for _, addr := range c.cfg.addrs {
		host, port, _ := net.SplitHostPort(addr)
		if _, err := netip.ParseAddr(host); err == nil || s.resolving[addr] {
			continue
		}
		s.resolving[addr] = true
		if initial {
			s.untried++
		}
		c.wg.Go(func() { c.scoutName(addr, host, port, initial) })
	}
}

func (c *Client) scoutName(addr, host, port string, initial bool) {
	ctx, cancel := context.WithTimeout(c.ctx, connectTimeout)
	defer cancel()
	ips, _ := c.cfg.lookup(ctx, "ip", host) // the configured endpoint reports failures
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.scouting.resolving, addr)
	c.scoutTriedLocked(initial)
	// One IPv4 and one IPv6 address are usually the same node.
	if len(ips) < 2 || initial && len(ips) == 2 && ips[0].Unmap().Is4() != ips[1].Unmap().Is4() {
		return
	}
	for _, ip := range ips {
		target := net.JoinHostPort(ip.Unmap().String(), port)
		if !slices.ContainsFunc(c.endpoints, func(m *endpoint) bool { return m.target == target }) {
			c.startScoutLocked(&endpoint{addr: addr, target: target}, initial)
		}
	}
}

func (c *Client) startScoutLocked(m *endpoint, initial bool) {
	if c.down || c.scoutsLocked() >= maxScouts {
		return
	}
	if initial {
		c.scouting.untried++
	}
	m.c, m.followed, m.scout = c, true, true
	c.endpoints = append(c.endpoints, m)
	c.wg.Go(func() { m.runScout(initial) })
}

func (m *endpoint) runScout(initial bool) {
	c := m.c
	n, err := m.connect(c.ctx)
	c.mu.Lock()
	// A scout for an IP address is always kept, or the address would be dialled again.
	keep := err == nil && (m.target != "" || !c.connectedLocked(n.name()))
	c.mu.Unlock()
	if keep {
		c.joined(n)
	}
	c.mu.Lock()
	c.scoutTriedLocked(initial)
	c.mu.Unlock()
	if keep {
		m.serve(n)
	} else if err == nil {
		n.nc.Close()
	}
	c.removeFollowed(m, true)
}

func (c *Client) scoutTriedLocked(initial bool) {
	if initial {
		c.scouting.untried--
		c.changedLocked()
	}
}

func (c *Client) scoutsLocked() (count int) {
	for _, m := range c.endpoints {
		if m.scout {
			count++
		}
	}
	return count
}
