package link

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"
)

// resolver dials peers by host name. It resolves the name for every dial, and falls back to the
// last known addresses if that fails. A node that restarts while DNS is down cannot find its peers,
// so they must find it, or it would form its own cluster. If DNS is slow, a
// background lookup caches the addresses for a later dial.
type resolver struct {
	lookup  func(ctx context.Context, host string) ([]netip.Addr, error)
	connect dialFunc

	ctx     context.Context // for background lookups
	cancel  context.CancelFunc
	lookups sync.WaitGroup

	mu          sync.Mutex // guards what follows
	cachedAddrs map[string][]netip.Addr
	inFlight    map[string]bool // hosts with a background lookup in flight
}

// lookupTimeout limits a background lookup. It allows for a dead DNS server, which costs five
// seconds per search domain.
const lookupTimeout = 30 * time.Second

// cachedLookupWait is how long a dial waits for DNS although it has addresses. A failover after a crash
// takes that much longer while DNS is down.
const cachedLookupWait = 150 * time.Millisecond

func newResolver() *resolver {
	n := &resolver{lookup: lookupHost, connect: new(net.Dialer).DialContext, cachedAddrs: map[string][]netip.Addr{}, inFlight: map[string]bool{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// close cancels the background lookups and waits for them. Later dials start none.
func (r *resolver) close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.lookups.Wait()
}

// dial connects to host:port. The caller must authenticate the server, because the address may be a cached one.
func (r *resolver) dial(ctx context.Context, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := r.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	return r.connect.first(ctx, ips, port)
}

// resolve returns a host's addresses. If some are cached, the lookup gets only cachedLookupWait.
func (r *resolver) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	cached := r.cached(host)
	if cached == nil {
		return r.refresh(ctx, host)
	}
	ctx, cancel := withTimeShare(ctx, 2) // leaves time to dial them
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, cachedLookupWait)
	defer cancel()
	if ips, err := r.refresh(ctx, host); err == nil {
		return ips, nil
	}
	return cached, nil
}

// cached returns the host's last known addresses, which the caller must not modify.
func (r *resolver) cached(host string) []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cachedAddrs[host]
}

// refresh looks up host and caches its addresses. If ctx ends first, that continues in the background.
func (r *resolver) refresh(ctx context.Context, host string) ([]netip.Addr, error) {
	ips, err := r.lookup(ctx, host)
	if err != nil {
		if ctx.Err() != nil {
			r.startBackgroundLookup(host)
		}
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cachedAddrs[host] = ips
	return ips, nil
}

// startBackgroundLookup resolves host for later dials, unless such a lookup is already running.
func (r *resolver) startBackgroundLookup(host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inFlight[host] || r.ctx.Err() != nil {
		return
	}
	r.inFlight[host] = true
	lookup := r.lookup
	r.lookups.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, lookupTimeout)
		defer cancel()
		ips, err := lookup(ctx, host)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.inFlight, host)
		if err == nil {
			r.cachedAddrs[host] = ips
		}
	})
}

func lookupHost(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i, ip := range ips {
		ips[i] = ip.Unmap()
	}
	if err == nil && len(ips) == 0 {
		err = fmt.Errorf("%s has no address", host)
	}
	return ips, err
}

// withTimeShare returns a context that expires after 1/shares of the time remaining in ctx.
func withTimeShare(ctx context.Context, shares int) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(end)/time.Duration(shares))
	}
	return context.WithCancel(ctx)
}
