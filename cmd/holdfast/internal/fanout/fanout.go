// Package fanout tries several addresses concurrently, so that an unresponsive node causes no
// delay.
package fanout

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"holdfast/internal/clientside/lookup"
)

// Each calls try for all items concurrently and returns the results and errors in the order of
// items. Once a call has succeeded, the others are cancelled after grace.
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

// Dial connects to addr. If its host resolves to several nodes, Dial probes each on a separate
// connection and picks one that passes. limit then applies to each connection and to each probe,
// because they take round trips of their own.
func Dial(parent context.Context, addr string, limit time.Duration, probe func(net.Conn) error) (net.Conn, error) {
	ctx, cancel := lookup.WithTimeout(parent, limit)
	defer cancel()
	var byName net.Dialer // a Timeout would include its lookup
	dialer := net.Dialer{Timeout: limit}
	host, port, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return dialer.DialContext(ctx, "tcp", addr)
	}
	ips, err := resolve(ctx, host)
	switch {
	case err != nil:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	case len(ips) == 1:
		return dialer.DialContext(ctx, "tcp", net.JoinHostPort(ips[0].Unmap().String(), port))
	case len(ips) == 2 && ips[0].Unmap().Is4() != ips[1].Unmap().Is4():
		return byName.DialContext(ctx, "tcp", addr)
	}
	targets, errs := Each(parent, ips, 0, func(ctx context.Context, ip netip.Addr) (string, error) {
		target := net.JoinHostPort(ip.Unmap().String(), port)
		nc, err := dialer.DialContext(ctx, "tcp", target)
		if err != nil {
			return "", err
		}
		defer nc.Close()
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		defer context.AfterFunc(ctx, func() { nc.Close() })()
		return target, probe(nc)
	})
	if i := slices.Index(errs, nil); i >= 0 {
		return dialer.DialContext(parent, "tcp", targets[i])
	}
	return byName.DialContext(ctx, "tcp", addr)
}
