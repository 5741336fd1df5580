package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/wire"
)

// Transport is the interface of the server that a run uses.
type Transport string

const (
	Native    Transport = "native"
	HTTP      Transport = "http"
	WebSocket Transport = "ws"
)

// conn is a connection as the workloads see it. The HTTP and WebSocket transports
// translate from and to native frames; session.Conn documents the methods.
type conn interface {
	Queue(*wire.Request)
	Next(*wire.Reply) error
	Guard(context.Context) (release func() bool)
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

// maxLease checks that the server is active. It returns 0 if the auth token may not read the limit.
func (c *Config) maxLease(ctx context.Context, first conn) (time.Duration, error) {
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
	var res result
	for _, path := range []string{"/active", "/v1/node"} {
		h.request(http.MethodGet, path, nil)
		if res, err = h.response(); err != nil {
			return 0, err
		} else if res.Code != "" && res.Code != "not-allowed" {
			return 0, errors.New(res.Detail)
		}
	}
	return time.Duration(res.MaxLease * float64(time.Second)), nil
}

// gateway is a connection to the HTTP port.
type gateway struct {
	nc     net.Conn
	header http.Header
	body   []byte // scratch
}

func dialGateway(ctx context.Context, c *Config) (g gateway, err error) {
	dialer := &net.Dialer{Timeout: c.Session.Timeout}
	dial := dialer.DialContext
	if c.URL.Scheme == "https" {
		dial = (&tls.Dialer{NetDialer: dialer, Config: c.Session.TLS}).DialContext
	}
	g.header = http.Header{"User-Agent": {c.Session.Software}, "X-Holdfast-Auth": {c.Session.AuthToken}}
	g.nc, err = dial(ctx, "tcp", net.JoinHostPort(c.URL.Hostname(), cmp.Or(c.URL.Port(), c.URL.Scheme)))
	return g, err
}

func (g *gateway) Guard(ctx context.Context) func() bool {
	return context.AfterFunc(ctx, func() { g.nc.SetDeadline(time.Unix(1, 0)) })
}
