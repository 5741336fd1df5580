package client

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"holdfast/internal/clientside/resolve"
	"holdfast/wire"
)

// A name may have been pointed at a new server while the old one keeps running. So a connection to a
// name's last address is provisional: the client looks the name up beside it, and moves if the name no
// longer has that address.

// nameCheckTimeout limits such a lookup. It lets a resolver try several name servers.
const nameCheckTimeout = 30 * time.Second

var errNameMoved = fmt.Errorf("the name no longer leads here: %w", errSuperseded)

// followName checks the name of the provisional connection old. If it opens a replacement, it closes
// old. It returns nil if the name has old's address, or when ctx ends.
func (e *endpoint) followName(ctx context.Context, old *conn) (replacement *conn) {
	var ips []string
	for {
		if found := e.lookUpName(ctx); len(found) > 0 {
			ips = found
		}
		if slices.Contains(ips, old.remoteIP) {
			return nil
		}
		for _, ip := range ips {
			n, err := e.connectToIP(ctx, ip)
			if err != nil {
				continue
			}
			if e.retire(old, n) {
				return n
			}
			n.nc.Close()
		}
		select {
		case <-time.After(e.reconnectDelay(false)):
		case <-ctx.Done():
			return nil
		}
	}
}

// lookUpName returns the IP addresses of e's name, or none if the lookup fails.
func (e *endpoint) lookUpName(ctx context.Context) (ips []string) {
	ctx, cancel := context.WithTimeout(ctx, nameCheckTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(e.addr)
	if u, err := url.Parse(e.addr); err == nil && u.Host != "" {
		host = u.Hostname()
	}
	lookup := e.c.cfg.lookup
	if lookup == nil { // see resolve.Lookup.MarkAnswered
		lookup = net.DefaultResolver.LookupNetIP
	}
	found, _ := lookup(ctx, "ip", host)
	for _, ip := range found {
		ips = append(ips, ip.Unmap().String())
	}
	return ips
}

// connectToIP is connectOnce for one address of e's name.
func (e *endpoint) connectToIP(ctx context.Context, ip string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	lookup := &resolve.Lookup{IP: ip}
	nc, err := e.dial(ctx, lookup)
	if err != nil {
		return nil, err
	}
	return e.open(ctx, nc, lookup, nil)
}

// retire closes old in favour of n. It refuses to trade the active node for what may be its standby:
// rotating DNS gives such addresses, and the client may be unable to follow the redirect back.
func (e *endpoint) retire(old, n *conn) bool {
	c := e.c
	c.mu.Lock()
	defer c.mu.Unlock()
	related := n.sharesLocksWith(old)
	mayBeItsStandby := n.welcome.role != wire.RoleActive && (related || n.cluster.get() == "") // a starting node has no ID
	if mayBeItsStandby && !old.standby {
		return false
	}
	if mayBeItsStandby && !related && old.cluster.get() != "" { // its ID will tell whether to leave the other nodes too
		return false
	}
	c.rememberAddrLocked(e.addr, n)
	old.close(errNameMoved)
	if related || mayBeItsStandby || !slices.Contains(c.cfg.addrs, e.addr) {
		return true
	}
	// The service has moved, so also leave the nodes to which the old address has led.
	c.nodeSearch.nodes = nil
	for _, other := range c.endpoints {
		if other.conn != nil && (other.discovered || other.addr == e.addr) && other.conn.sharesLocksWith(old) {
			other.conn.close(errNameMoved)
		} else if other.conn == nil && other.discovered {
			other.retired = old
		}
	}
	return true
}

// sharesLocksWith reports whether both connections are known to lead to one process or one cluster.
func (n *conn) sharesLocksWith(other *conn) bool {
	instance, cluster := n.welcome.instance, n.cluster.get()
	return (instance != "" && instance == other.welcome.instance) || (cluster != "" && cluster == other.cluster.get())
}
