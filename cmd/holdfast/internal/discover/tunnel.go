package discover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/clientside/connenv"
	"holdfast/wire"
)

// inspectNativePort returns the welcome at addr. isTunnel means that there is an auth token to protect,
// and that the node at addr neither listens on its port nor advertises it.
func inspectNativePort(ctx context.Context, addr string, cfg session.Config) (_ *session.Welcome, isTunnel bool, _ error) {
	cfg.Options = wire.OptionNodes
	c, err := session.Dial(ctx, addr, cfg)
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", addr, err)
	}
	defer c.Close()
	w := &c.Welcome
	if cfg.AuthToken == "" || samePort(addr, connenv.NativeListener(w.HTTP)) || (w.ActiveNode == w.Node && samePort(addr, w.Active)) {
		return w, false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	nodes, err := fetchNodeList(ctx, c)
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", addr, err)
	}
	mayBeRelayed := slices.Contains(w.HTTP, wire.TunnelMark) // then the welcome is another node's
	return w, !slices.ContainsFunc(nodes, func(entry string) bool {
		name, rest, _ := strings.Cut(entry, "=")
		advertised, _, _ := strings.Cut(rest, "#")
		return samePort(addr, advertised) && (name == w.Node || mayBeRelayed)
	}), nil
}

// fetchNodeList returns the entries of the node list, which a member of a cluster pushes before it
// responds to a ping.
func fetchNodeList(ctx context.Context, c *session.Conn) (nodes []string, err error) {
	defer c.InterruptOnDone(ctx)()
	c.Queue(&wire.Request{Op: wire.OpPing})
	for {
		var r wire.Reply
		if err := c.Next(&r); err != nil || r.Op == wire.OpPing {
			return nodes, err
		}
		if r.Op == wire.OpNodes {
			nodes = strings.Fields(string(r.Nodes))
		}
	}
}

func samePort(a, b string) bool {
	return a[strings.LastIndexByte(a, ':')+1:] == b[strings.LastIndexByte(b, ':')+1:]
}
