package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"holdfast/internal/fanout"
)

// dial connects to addr. If its host has several IP addresses, dial picks one at which a server
// responds.
func (cfg Config) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if cfg.Dial != nil {
		return cfg.Dial(ctx, network, addr)
	}
	return fanout.Dial(ctx, addr, func(nc net.Conn) error {
		if cfg.Bases[0].Scheme == "https" {
			host, _, _ := net.SplitHostPort(addr)
			secure := cmp.Or(cfg.TLS, &tls.Config{}).Clone()
			secure.ServerName = cmp.Or(secure.ServerName, host)
			nc = tls.Client(nc, secure)
		}
		fmt.Fprintf(nc, "HEAD /livez HTTP/1.0\r\nHost: %s\r\n\r\n", addr)
		_, err := nc.Read(make([]byte, 1))
		return err
	})
}
