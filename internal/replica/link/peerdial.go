package link

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"
)

const (
	// linkHeader carries the first half of a link's tag in a request, and the second in the response.
	linkHeader = "Holdfast-Link"

	slowLookup = 250 * time.Millisecond // after which DialPeer tries the linked process's address

	// These two limit finding that address and connecting to it. Asking an address takes three round trips.
	linkedDialTimeout    = time.Second
	linkedDialRoundTrips = 8
)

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
	quick, cancel := context.WithTimeout(ctx, slowLookup)
	defer cancel()
	ips, err := t.resolver.refresh(quick, host)
	if err != nil {
		if nc, err := t.dialLinked(ctx, addr, port); err == nil {
			return nc, nil
		}
		if ips, err = t.resolver.refresh(ctx, host); err != nil {
			return nil, err
		}
	}
	if i := slices.IndexFunc(ips, t.IsLinkedFrom); i > 0 { // the first may be of a family that is not routed
		ips = slices.Concat(ips[i:], ips[:i])
	}
	return t.resolver.connect.first(ctx, ips, port)
}

// dialLinked connects to the peer that is listed at addr, without a lookup. It needs a link to that peer.
func (t *Transport) dialLinked(ctx context.Context, addr, port string) (net.Conn, error) {
	c := t.findLink(func(c *conn) bool {
		d := t.dialerFor(c.peerRank)
		return d != nil && d.addr.hostPort == addr
	})
	if c == nil {
		return nil, errors.New("no link")
	}
	ctx, cancel := context.WithTimeout(ctx, linkedDialTimeout+linkedDialRoundTrips*t.RoundTrip())
	defer cancel()
	ip, err := t.dialerFor(c.peerRank).locate(ctx, c, port)
	if err != nil {
		return nil, err
	}
	return t.resolver.connect.first(ctx, []netip.Addr{ip}, port)
}

// locate returns the IP address at which the process at the other end of c listens. An accepted link
// may come from another address, and the cached ones may be stale, so each is asked.
func (d *dialer) locate(ctx context.Context, c *conn, port string) (netip.Addr, error) {
	if c.dialled {
		return c.remoteIP(), nil
	}
	if ip := c.listensAt.Load(); ip != nil {
		return *ip, nil
	}
	ips := slices.Clone(d.transport.resolver.cached(d.addr.host))
	if !slices.Contains(ips, c.remoteIP()) {
		ips = append(ips, c.remoteIP())
	}
	for i, ip := range ips {
		if d.hasLink(ctx, net.JoinHostPort(ip.String(), port), c.tag, len(ips)-i) {
			c.listensAt.Store(&ip)
			return ip, nil
		}
	}
	return netip.Addr{}, errors.New("the linked process is at none of its known addresses")
}

// hasLink reports whether the server at addr proves, within 1/shares of the time remaining in ctx, that
// it has the link with this tag.
func (d *dialer) hasLink(ctx context.Context, addr string, tag linkTag, shares int) bool {
	ctx, cancel := withTimeShare(ctx, shares)
	defer cancel()
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer raw.Close()
	return d.askForLink(ctx, raw, tag) == nil
}

// askForLink returns nil if the server on raw proves that it has the link with this tag.
func (d *dialer) askForLink(ctx context.Context, raw net.Conn, tag linkTag) error {
	nc, err := d.secure(ctx, raw)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.addr.url, nil)
	if err != nil {
		return err
	}
	req.Header.Set(linkHeader, tag.question)
	resp, err := singleConnClient(nc).Do(req)
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.Header.Get(linkHeader) != tag.answer {
		return errors.New("another process responds there: " + resp.Status)
	}
	return nil
}

// proveLink answers askForLink.
func (t *Transport) proveLink(w http.ResponseWriter, r *http.Request) {
	question := []byte(r.Header.Get(linkHeader))
	c := t.findLink(func(c *conn) bool {
		return c.dialled && subtle.ConstantTimeCompare([]byte(c.tag.question), question) == 1 // else a node could answer itself
	})
	w.Header().Set("Connection", "close")
	if c == nil {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	w.Header().Set(linkHeader, c.tag.answer)
	w.WriteHeader(http.StatusNoContent)
}

// linkTag is known only to the two ends of a link, because it covers both nonces of the handshake.
type linkTag struct{ question, answer string }

func newLinkTag(q handshakeRequest, a handshakeResponse) linkTag {
	sum := sha256.Sum256(slices.Concat(q.raw, a.raw))
	return linkTag{headerEncoding.EncodeToString(sum[:16]), headerEncoding.EncodeToString(sum[16:])}
}
