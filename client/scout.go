package client

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// One configured address may stand for several nodes: a DNS name with an address
// per node, or a TCP load balancer. Scouts are the extra connections that reach
// those nodes. They disturb no existing connection, their failures are not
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
			c.startScoutLocked(addr, target, initial)
		}
	}
}

// scoutBalancersLocked redials configured addresses that lead to a standby: a
// balancer may send the next connection to the active node. Without a sign of a
// balancer it waits longer than a failover takes, to spare the standbys.
func (c *Client) scoutBalancersLocked(now instant) {
	every := c.cfg.reconnect
	if c.scouting.unlisted {
		every = minKick
	}
	for _, m := range c.endpoints[:c.configured] {
		if m.conn != nil && now.sub(max(m.dialled, c.served)) >= every {
			m.dialled = now
			c.startScoutLocked(m.addr, "", false)
		}
	}
}

func (c *Client) startScoutLocked(addr, target string, initial bool) {
	if c.down || c.scoutsLocked() >= maxScouts {
		return
	}
	if initial {
		c.scouting.untried++
	}
	m := &endpoint{c: c, addr: addr, target: target, followed: true, scout: true}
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
