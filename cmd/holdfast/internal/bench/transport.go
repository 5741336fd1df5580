package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/http"
	"time"

	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/cmd/holdfast/internal/session"
	"holdfast/wire"
)

// Transport is the protocol over which a run talks to the server.
type Transport string

const (
	Native    Transport = "native"
	HTTP      Transport = "http"
	WebSocket Transport = "ws"
)

// conn is a connection of any transport. The HTTP and WebSocket transports translate to and from
// native frames. session.Conn documents the methods.
type conn interface {
	Queue(*wire.Request)
	Next(*wire.Reply) error
	InterruptOnDone(context.Context) (release func() bool)
	Close() error
}

func (c *Config) dial(ctx context.Context) (conn, error) {
	switch c.Transport {
	case HTTP:
		return dialHTTP(ctx, c)
	case WebSocket:
		return dialWebSocket(ctx, c)
	}
	return session.Dial(ctx, c.Addr, c.Session)
}

// fetchMaxLease checks that the server is active and returns its maximum lease, or 0 if the auth
// token may not read it.
func (c *Config) fetchMaxLease(ctx context.Context, first conn) (time.Duration, error) {
	if native, ok := first.(*session.Conn); ok {
		if hello := &native.Welcome; hello.Role != wire.RoleActive {
			return 0, &NotActiveError{Node: hello.Node, Role: hello.Role, Active: hello.Active}
		}
		return native.Welcome.MaxLease, nil
	}
	h, err := dialHTTP(ctx, c)
	if err != nil {
		return 0, err
	}
	defer h.Close()
	h.nc.SetDeadline(time.Now().Add(c.Session.Timeout))
	var res jsonResponse
	for _, path := range []string{"/active", "/v1/node"} {
		h.writeRequest(http.MethodGet, path, nil)
		if res, err = h.readResponse(); err != nil {
			return 0, err
		} else if res.Code != "" && res.Code != "not-allowed" {
			return 0, errors.New(res.Detail)
		}
	}
	return time.Duration(res.MaxLease * float64(time.Second)), nil
}

// webConn is a connection to the HTTP port, the common part of the HTTP and WebSocket transports.
type webConn struct {
	nc     net.Conn
	host   string
	header http.Header
	body   []byte // reusable buffer for the request body
}

func dialWebConn(ctx context.Context, c *Config) (g webConn, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Session.Timeout)
	defer cancel()
	g.host, g.header = httpapi.HostHeader(c.URL), http.Header{"User-Agent": {c.Session.Software}, "X-Holdfast-Auth": {c.Session.AuthToken}}
	maps.Copy(g.header, c.Route.HeaderFor(c.URL))
	if c.Route.Proxy.IsUsedFor(c.URL) {
		g.nc, err = c.Route.Proxy.Dial(ctx, c.URL)
	} else {
		g.nc, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(c.URL.Hostname(), cmp.Or(c.URL.Port(), c.URL.Scheme)))
	}
	if err != nil || c.URL.Scheme != "https" {
		return g, err
	}
	config := cmp.Or(c.Session.TLS.Config, &tls.Config{}).Clone()
	config.ServerName = cmp.Or(config.ServerName, c.URL.Hostname())
	secure := tls.Client(g.nc, config)
	g.nc, err = secure, secure.HandshakeContext(ctx)
	if err != nil {
		secure.Close()
	}
	return g, err
}

func (c *webConn) InterruptOnDone(ctx context.Context) func() bool {
	return context.AfterFunc(ctx, func() { c.nc.SetDeadline(time.Unix(1, 0)) })
}
