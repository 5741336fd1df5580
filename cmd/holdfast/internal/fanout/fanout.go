// Package fanout tries several addresses at once, so that a frozen node delays nothing.
package fanout

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Each calls try for all items concurrently and returns the outcomes in order. Once
// a call has succeeded, the others are cancelled after grace.
func Each[I, R any](ctx context.Context, items []I, grace time.Duration, try func(context.Context, I) (R, error)) ([]R, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	succeeded := sync.OnceFunc(func() { time.AfterFunc(grace, cancel) })
	results, errs := make([]R, len(items)), make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() {
			if results[i], errs[i] = try(ctx, item); errs[i] == nil {
				succeeded()
			}
		})
	}
	wg.Wait()
	return results, errs
}

// lookup is replaced by tests.
var lookup = net.DefaultResolver.LookupNetIP

// Dial connects to addr. If its host is a name with an address per node, Dial picks
// one that passes probe, on a connection of its own.
func Dial(ctx context.Context, addr string, probe func(net.Conn) error) (net.Conn, error) {
	var dialer net.Dialer
	host, port, _ := net.SplitHostPort(addr)
	ips, _ := lookup(ctx, "ip", host) // dialling reports the failure
	if dualStack := len(ips) == 2 && ips[0].Unmap().Is4() != ips[1].Unmap().Is4(); len(ips) < 2 || dualStack {
		return dialer.DialContext(ctx, "tcp", addr)
	}
	targets, errs := Each(ctx, ips, 0, func(ctx context.Context, ip netip.Addr) (string, error) {
		target := net.JoinHostPort(ip.Unmap().String(), port)
		nc, err := dialer.DialContext(ctx, "tcp", target)
		if err != nil {
			return "", err
		}
		defer nc.Close()
		defer context.AfterFunc(ctx, func() { nc.Close() })()
		return target, probe(nc)
	})
	if i := slices.Index(errs, nil); i >= 0 {
		addr = targets[i]
	}
	return dialer.DialContext(ctx, "tcp", addr)
}
