package daemon

import (
	"net/netip"
	"sync"
	"testing"

	"holdfast/internal/node"
)

func TestConnLimiterEnforcesLimits(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	limiter := newConnLimiter(4, 2)
	admit := func(from netip.Addr, want node.Limit) func() {
		t.Helper()
		release, reached := limiter.admit(from)
		if reached != want {
			t.Fatalf("%v: %v is reached, want %v", from, reached, want)
		}
		return release
	}
	release := admit(a, 0)
	admit(netip.MustParseAddr("::ffff:10.0.0.1"), 0) // the same address, as a dual-stack socket reports it
	admit(a, node.LimitAddressConnections)
	admit(b, 0)
	admit(b, 0)
	admit(netip.MustParseAddr("10.0.0.3"), node.LimitConnections)
	release()
	admit(b, node.LimitAddressConnections)
	admit(a, 0)
}

func TestConnLimiterForgetsAddresses(t *testing.T) {
	limiter := newConnLimiter(1000, 1)
	for i := range 256 {
		release, reached := limiter.admit(netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
		if reached != 0 {
			t.Fatal(i)
		}
		release()
	}
	if len(limiter.openByAddress) != 0 || limiter.openTotal != 0 {
		t.Errorf("%d addresses are remembered, %d connections counted, after all have gone", len(limiter.openByAddress), limiter.openTotal)
	}
}

func TestConnLimiterConcurrentUse(t *testing.T) {
	limiter := newConnLimiter(10, 0)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 1000 {
				if release, reached := limiter.admit(netip.IPv6Loopback()); reached == 0 {
					release()
				}
			}
		})
	}
	wg.Wait()
	if limiter.openTotal != 0 {
		t.Errorf("%d connections are counted after all have gone", limiter.openTotal)
	}
}
