package link

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// slowLookup is how long DialPeer waits for a lookup if it has another address to try.
const slowLookup = 250 * time.Millisecond

// DialPeer connects to host:port of a peer, for requests outside the link. While the name's lookup
// fails or is slow, it connects to the process at the other end of the link. Such requests carry
// clients' auth tokens and do not authenticate the server, so a cached address alone is not enough:
// another server may have taken it.
func (t *Transport) DialPeer(ctx context.Context, _, addr string) (net.Conn, error) {
	if t.resolver == nil {
		return t.cfg.Dial(ctx, addr)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	linked, lookupCtx := t.linkedAddrs(addr, host), ctx
	if linked != nil {
		var cancel context.CancelFunc
		lookupCtx, cancel = context.WithTimeout(ctx, slowLookup)
		defer cancel()
	}
	ips, err := t.resolver.refresh(lookupCtx, host)
	switch {
	case err != nil && linked == nil:
		return nil, err
	case err != nil:
		ips = linked
	case len(linked) == 1 && slices.Contains(ips, linked[0]): // it is known to be reachable
		ips = slices.Concat(linked, ips)
	}
	return dialAny(ctx, ips, port)
}

// linkedAddrs returns where the process listens that has a link as the peer at addr, or nil if that is
// unknown. A link that the peer has dialed may come from another of its addresses.
func (t *Transport) linkedAddrs(addr, host string) []netip.Addr {
	c := t.findLink(func(c *conn) bool {
		d := t.dialerFor(c.peerRank)
		return d != nil && d.addr.hostPort == addr
	})
	switch last := t.resolver.cached(host); {
	case c == nil:
	case c.dialled || slices.Contains(last.ips, c.remoteIP()):
		return []netip.Addr{c.remoteIP()}
	case last.at.After(c.openedAt): // the process has been running since
		return last.ips
	}
	return nil
}
