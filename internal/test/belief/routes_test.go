package belief

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"

	"holdfast/client"
	"holdfast/cmd/holdfast/clitest"
)

// movingRank is the only node that moves, and forwardingRank the one that forwards for clients that
// reach no other.
const movingRank, forwardingRank = 0, 2

// randomRoute returns one of the native protocol's routes that the history has.
func (w *world) randomRoute(d *lockedRand) string {
	routes := w.enabled("via-list", "via-one-address", "via-balancer", "via-standby", "via-tunnel")
	if len(routes) == 0 {
		return "via-list"
	}
	return pick(d, routes...)
}

// connect returns a client on a host.
func (w *world) connect(host int, route string, d *lockedRand) *client.Client {
	var addrs []string
	switch route {
	case "via-list":
		for rank := range w.nodes {
			addrs = append(addrs, w.nativeAddr(rank).String())
		}
		if d.chance(50) {
			return w.newClient(host, client.FollowAny, addrs...)
		}
	case "via-one-address":
		return w.newClient(host, client.FollowAny, w.nativeAddr(pick(d, movingRank, int(d.intN(int64(w.nodes))))).String())
	case "via-balancer":
		return w.newClient(host, client.FollowConfigured, endpoint{balancerHost, firstNativePort}.String())
	case "via-standby":
		return w.newClient(host, client.FollowConfigured, w.nativeAddr(forwardingRank).String())
	case "via-tunnel":
		for rank := range w.nodes {
			addrs = append(addrs, w.baseURL(rank))
		}
		if w.is("HTTP_STANDBY", "forward") && d.chance(50) {
			addrs = addrs[forwardingRank:]
		}
		return w.newClient(host, client.FollowConfigured, addrs...)
	}
	if w.on("move") {
		return w.newClient(host, client.FollowAny, addrs...)
	}
	return w.newClient(host, client.FollowConfigured, addrs...)
}

// newClient returns a client for native addresses, or for URLs, which it reaches as the CLI does.
func (w *world) newClient(host int, follow client.Follow, addrs ...string) *client.Client {
	dial := w.dialer(host)
	if base, err := url.Parse(addrs[0]); err == nil && base.Scheme == "http" {
		tunnel := clitest.HTTPConfig{Bases: []*url.URL{base}, Dial: dial}
		dial = func(ctx context.Context, _, base string) (net.Conn, error) { return tunnel.DialTunnel(ctx, base) }
	}
	opts := []client.Option{client.WithDialer(w.countRequests(host, dial)), client.WithFollow(follow), client.WithOwner(fmt.Sprint("c", host))}
	opts = append(opts, client.WithLogger(slog.New(slog.NewTextHandler(clientLog{w, host}, &slog.HandlerOptions{Level: slog.LevelWarn}))))
	if token := authTokens[w.setup["auth"]]; token != "" {
		opts = append(opts, client.WithAuthToken(token), client.WithoutTLS())
	}
	return must(client.New(addrs, opts...))
}

func (w *world) baseURL(rank int) string {
	return "http://" + endpoint{rank, httpPort}.String() + w.setup["BASE_PATH"]
}

// runBalancer passes each connection to the next node that accepts it. It has no health check, and
// keeps the client's address.
func (w *world) runBalancer() {
	l := w.listen(endpoint{balancerHost, firstNativePort}, nil)
	context.AfterFunc(w.ctx, func() { l.Close() })
	w.wg.Go(func() {
		for next := 0; ; next++ {
			front, err := l.Accept()
			if err != nil {
				return
			}
			w.wg.Go(func() { w.balance(front.(*conn), next) })
		}
	})
}

func (w *world) balance(front *conn, next int) {
	defer front.Close()
	for i := range w.nodes {
		ctx, cancel := context.WithTimeout(w.ctx, sec)
		back, err := w.dial(ctx, front.out.to, nil, w.nativeAddr((next+i)%w.nodes).String())
		if cancel(); err != nil {
			continue
		}
		w.wg.Go(func() {
			_, _ = io.CopyBuffer(back, front, make([]byte, 1024))
			back.Close()
		})
		_, _ = io.CopyBuffer(front, back, make([]byte, 1024))
		return
	}
}
