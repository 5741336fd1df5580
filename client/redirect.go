package client

import (
	"errors"
	"fmt"
	"time"

	"holdfast/internal/clientside/connenv"
)

// This file follows redirects to the active node.

// maxRedirectEndpoints limits the connections to redirect targets. At the limit, only the existing
// connections and the configured addresses are used.
const maxRedirectEndpoints = 8

// maxRedirectHops is how many redirects are followed in a row. A redirect loop is left to
// discovery.
const maxRedirectHops = 3

// redirectTarget is the node that a standby has named as the active one.
type redirectTarget struct {
	addr, node string
	fromTunnel bool  // the standby was reached at a URL, so addr is of no use
	dialErr    error // why addr could not be reached; nil if no attempt has failed yet
}

// describeDeadRedirectLocked explains, for an error message, that the last redirect has led
// nowhere. It returns "" if there was none, or if its target is connected.
func (c *Client) describeDeadRedirectLocked() string {
	to := c.lastRedirect
	if e := c.findEndpointLocked(to.addr, to.node); to.addr == "" || (e != nil && e.conn != nil) {
		return ""
	}
	if to.fromTunnel {
		return fmt.Sprintf("; redirected to node %q, which was not reached at any of these URLs: if that node is running, "+
			"add its URL, or set HOLDFAST_HTTP_STANDBY=forward on the nodes", to.node)
	}
	if other, ok := errors.AsType[*otherClusterError](to.dialErr); ok {
		return fmt.Sprintf("; redirected to node %q at %s, but %v: set HOLDFAST_ADVERTISE_NATIVE on that node "+
			"to an address that leads to it from this machine, or add such an address", to.node, to.addr, other)
	}
	if errors.Is(to.dialErr, connenv.ErrClearText) {
		return fmt.Sprintf("; redirected to node %q at %s: %v", to.node, to.addr, to.dialErr)
	}
	outcome := "has not answered"
	switch {
	case to.dialErr != nil:
		outcome = fmt.Sprintf("could not be reached (%v)", to.dialErr)
	case c.isBehindTunnelLocked(to.addr):
		outcome = "is not dialled, " + connenv.ErrBehindTunnel.Error()
	case c.cfg.follow == FollowConfigured:
		outcome = "no configured address leads to"
	}
	return fmt.Sprintf("; redirected to node %q at %s, which %s: if that node is running, "+
		"add an address of it that this machine can reach, or set HOLDFAST_NATIVE_STANDBY=forward on the nodes", to.node, to.addr, outcome)
}

// followRedirectLocked makes the node that from names the active one if it is connected. Otherwise
// it dials both addr and the address where the node was last seen: addr may be meant for another
// network, or the node may have moved.
func (c *Client) followRedirectLocked(from *conn, addr, node string) {
	if c.lastRedirect.addr != addr || c.lastRedirect.node != node {
		c.lastRedirect = redirectTarget{addr: addr, node: node, fromTunnel: connenv.IsURL(from.endpoint.addr)}
	}
	e := c.findEndpointLocked(addr, node)
	switch {
	case e == nil:
		c.dialRedirectLocked(from, addr)
	case e.setRedirectorLocked(from.cluster) != nil: // the next redirect dials again
	case e.conn != nil && c.redirectHops < maxRedirectHops:
		c.redirectHops++
		c.discovery.activeLost = false
		c.setActiveLocked(e.conn.nodeName())
	case e.conn != nil: // possibly a redirect loop; leave it to discovery
	default:
		e.dialNow()
		c.dialRedirectLocked(from, addr)
	}
}

// minRedialInterval keeps an unreachable redirect target from being dialled in a tight loop. It is
// also how long a client may miss a node that has just restarted and immediately become active.
const minRedialInterval = 250 * time.Millisecond

// findEndpointLocked returns the best endpoint that matches the node's name or address, or nil. It
// prefers connected endpoints, then configured ones.
func (c *Client) findEndpointLocked(addr, node string) (best *endpoint) {
	rank := func(e *endpoint) (r int) {
		switch {
		case node != "" && e.node == node:
			r = 4
		case e.addr == addr:
			r = 4
		default:
			return 0
		}
		if e.conn != nil {
			r += 2
		}
		if !e.discovered {
			r++
		}
		return r
	}
	high := 0
	for _, e := range c.endpoints {
		if r := rank(e); r > high {
			best, high = e, r
		}
	}
	return best
}

// dialRedirectLocked opens a connection to a redirect target, if the settings and limits allow it.
func (c *Client) dialRedirectLocked(from *conn, addr string) {
	if c.dialingStopped || !isDialable(addr) || !c.mayDialLocked(addr) || len(c.endpoints)-c.numConfigured-c.countExploratoryLocked() >= maxRedirectEndpoints {
		return
	}
	if until, known := c.unreachableUntil[addr]; known && c.clock.now() < until {
		return
	}
	e := &endpoint{c: c, addr: addr, discovered: true, redialNow: make(chan time.Duration, 1)}
	e.redirector.Store(from.cluster)
	c.startEndpointLocked(e)
}

// removeDiscovered removes a discovered endpoint that has ended. If it never connected, its address
// is not dialled again for minRedialInterval.
func (c *Client) removeDiscovered(e *endpoint, served bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, other := range c.endpoints {
		if other == e {
			c.endpoints = append(c.endpoints[:i], c.endpoints[i+1:]...)
			break
		}
	}
	now := c.clock.now()
	for addr, until := range c.unreachableUntil {
		if until <= now {
			delete(c.unreachableUntil, addr)
		}
	}
	if !served && len(c.unreachableUntil) < maxRedirectEndpoints {
		c.unreachableUntil[e.addr] = now.add(minRedialInterval)
	}
}
