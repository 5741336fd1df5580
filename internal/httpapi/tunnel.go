package httpapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"
)

// tunnelAttemptTimeouts limit the attempts to open a tunnel. A round-robin proxy may pick a dead or
// frozen node, and picks another one the next time.
var tunnelAttemptTimeouts = [maxProxyAttempts]time.Duration{time.Second, 2 * time.Second, responseTimeout}

// DialTunnel connects to the native protocol over a WebSocket. addr is the base URL of a node or a
// proxy. The auth token is not sent: that is left to the hello.
func (cfg Config) DialTunnel(ctx context.Context, addr string) (nc net.Conn, err error) {
	base, err := url.Parse(addr)
	if err != nil {
		return nil, err
	}
	for _, timeout := range tunnelAttemptTimeouts {
		nc, err = cfg.openTunnel(ctx, *base, timeout)
		if ctx.Err() != nil || !isProxyFailure(err) && !errors.Is(err, errNoAnswer) {
			break
		}
	}
	if inner := errors.Unwrap(err); inner != nil { // the caller adds the address
		err = inner
	}
	return nc, err
}

func (cfg Config) openTunnel(ctx context.Context, base url.URL, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := New(cfg)
	defer c.Close()
	socket, resp, err := websocket.Dial(ctx, base.String()+"/v1/native", &websocket.DialOptions{
		HTTPClient: c.http, HTTPHeader: http.Header{"User-Agent": {cfg.Software}}, Subprotocols: []string{"holdfast.native.v1"},
	})
	if err == nil {
		return &tunnelConn{websocket.NetConn(context.Background(), socket, websocket.MessageBinary), socket}, nil
	}
	err = upgradeError(base, resp, err)
	if problem, ok := errors.AsType[*Problem](err); ok {
		if problem.From = ""; problem.Code == "not-found" && problem.Setting == "" {
			problem.Detail = "there is no /v1/native here: check the base path, or upgrade the nodes"
		}
	}
	return nil, err
}

// tunnelConn is the client's end of a tunnel.
type tunnelConn struct {
	net.Conn
	socket *websocket.Conn
}

// Close closes the connection without a closing handshake, which would wait for a frozen node.
func (c *tunnelConn) Close() error {
	err := c.socket.CloseNow()
	c.Conn.Close() // stops the timers of the deadlines
	return err
}
