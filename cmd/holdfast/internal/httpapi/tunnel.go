package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/coder/websocket"

	"holdfast/cmd/holdfast/internal/fanout"
	"holdfast/internal/clientside/lookup"
)

// tunnelAttemptDelay is how long the first attempt to open a tunnel runs alone; the second gets twice
// as long. A round-robin proxy may have picked a dead or frozen node, and picks another one the next
// time. But the link may just be slow, so an attempt continues beside the later ones.
const tunnelAttemptDelay = time.Second

// DialTunnel connects to the native protocol over a WebSocket. addr is the base URL of a node or a
// proxy. The auth token is not sent: that is left to the hello.
func (cfg Config) DialTunnel(ctx context.Context, addr string) (net.Conn, error) {
	base, err := url.Parse(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := lookup.WithTimeout(ctx, responseTimeout)
	type result struct {
		attempt int
		nc      net.Conn
		err     error
	}
	results := make(chan result)
	var running []int // in ascending order
	defer func() {
		cancel()
		for range running {
			if r := <-results; r.err == nil {
				r.nc.Close()
			}
		}
	}()
	var refusal error // an error that a further attempt would not change
	for attempt := 1; ; attempt++ {
		var next <-chan time.Time
		if attempt <= maxProxyAttempts && refusal == nil {
			running, next = append(running, attempt), time.After(time.Duration(attempt)*tunnelAttemptDelay)
			go func(attempt int) {
				nc, err := cfg.openAnyTunnel(ctx, *base)
				results <- result{attempt, nc, err}
			}(attempt)
		}
		select {
		case <-next:
		case r := <-results:
			wasOldest := running[0] == r.attempt // a later one may be refused just for being an extra connection
			running = slices.DeleteFunc(running, func(attempt int) bool { return attempt == r.attempt })
			if r.err == nil {
				return r.nc, nil
			} else if !isProxyFailure(r.err) && !errors.Is(r.err, errNoAnswer) {
				refusal = r.err
			}
			exhausted := len(running) == 0 && (attempt >= maxProxyAttempts || ctx.Err() != nil)
			if (wasOldest && refusal != nil) || exhausted {
				return nil, cmp.Or(refusal, r.err)
			}
		}
	}
}

// resolver is a variable for tests. They cannot replace net.DefaultResolver, because net/http may still
// be dialling for an earlier test.
var resolver = net.DefaultResolver

// lookupHost resolves a host name. Unlike net.Resolver.LookupHost, it returns as soon as ctx ends.
// Tests replace it.
var lookupHost = func(ctx context.Context, host string) (ips []string, err error) {
	found, err := resolver.LookupIPAddr(ctx, host)
	for _, ip := range found {
		ips = append(ips, ip.String())
	}
	return ips, err
}

// openAnyTunnel opens a tunnel to each IP address of base's host, and keeps the first. Probing them
// beforehand would double the round trips.
func (cfg Config) openAnyTunnel(ctx context.Context, base url.URL) (net.Conn, error) {
	if cfg.Dial != nil || cfg.Route.Proxy.isUsedFor(&base) {
		return cfg.openTunnel(ctx, base)
	}
	ips, err := lookupHost(ctx, base.Hostname())
	if err != nil {
		return nil, cfg.explainNoResponse(base, &net.OpError{Op: "dial", Err: err})
	}
	conns, errs := fanout.Each(ctx, ips, 0, func(ctx context.Context, ip string) (net.Conn, error) {
		direct := cfg
		direct.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(addr)
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(ip, port))
		}
		return direct.openTunnel(ctx, base)
	})
	conns = slices.DeleteFunc(conns, func(nc net.Conn) bool { return nc == nil })
	if len(conns) == 0 {
		connected := slices.IndexFunc(errs, func(err error) bool { return !isDialError(err) && !errors.Is(err, errNoAnswer) })
		return nil, errs[max(connected, 0)]
	}
	for _, spare := range conns[1:] {
		spare.Close()
	}
	return conns[0], nil
}

// openTunnel makes one attempt. Its error does not name base, which the caller of DialTunnel adds.
func (cfg Config) openTunnel(ctx context.Context, base url.URL) (net.Conn, error) {
	c := New(cfg)
	defer c.Close()
	socket, resp, err := websocket.Dial(ctx, base.String()+"/v1/native", &websocket.DialOptions{
		HTTPClient: c.http, HTTPHeader: http.Header{"User-Agent": {cfg.Software}}, Subprotocols: []string{"holdfast.native.v1"},
	})
	if err == nil {
		return &tunnelConn{websocket.NetConn(context.Background(), socket, websocket.MessageBinary), socket}, nil
	}
	problem := upgradeProblem(base, resp)
	if problem == nil {
		return nil, cfg.explainNoResponse(base, err)
	}
	problem.From = ""
	if problem.Code == "not-found" && problem.Setting == "" {
		problem.Detail = "there is no /v1/native here: check the base path"
	}
	return nil, problem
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
