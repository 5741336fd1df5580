package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"

	"holdfast/cmd/holdfast/internal/fanout"
	"holdfast/internal/clientside/lookup"
)

// dial connects to addr. If its host has several IP addresses, dial picks one at which a server
// responds.
func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	cfg := &c.cfg
	u := ctx.Value(requestURLKey{}).(*url.URL)
	if cfg.Route.Proxy.isUsedFor(u) {
		return cfg.Route.Proxy.Dial(ctx, u)
	}
	limit := c.AtDistance(dialTimeout)
	if cfg.Dial != nil {
		ctx, cancel := lookup.WithTimeout(ctx, limit)
		defer cancel()
		return cfg.Dial(ctx, network, addr)
	}
	return fanout.Dial(ctx, addr, limit, func(nc net.Conn) error {
		if u.Scheme == "https" {
			secure := cmp.Or(cfg.TLS.Config, &tls.Config{}).Clone()
			secure.ServerName = cmp.Or(secure.ServerName, u.Hostname())
			nc = tls.Client(nc, secure)
		}
		fmt.Fprintf(nc, "HEAD /livez HTTP/1.0\r\nHost: %s\r\n\r\n", hostHeader(u))
		_, err := nc.Read(make([]byte, 1))
		return err
	})
}
