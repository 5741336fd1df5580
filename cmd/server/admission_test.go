package main

import (
	"net"
	"net/netip"
	"sync"
	"testing"

	"holdfast/internal/node"
)

func TestAdmission(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	ad := newAdmission(4, 2)
	enter := func(from netip.Addr, want node.Limit) func() {
		t.Helper()
		release, reached := ad.admit(from)
		if reached != want {
			t.Fatalf("%v: %v is reached, want %v", from, reached, want)
		}
		return release
	}
	release := enter(a, 0)
	enter(netip.MustParseAddr("::ffff:10.0.0.1"), 0) // the same address, as a socket for both families has it
	enter(a, node.LimitAddressConnections)
	enter(b, 0)
	enter(b, 0)
	enter(netip.MustParseAddr("10.0.0.3"), node.LimitConnections)
	release()
	enter(b, node.LimitAddressConnections)
	enter(a, 0)
}

func TestAdmissionForgetsAddresses(t *testing.T) {
	ad := newAdmission(1000, 1)
	for i := range 256 {
		release, reached := ad.admit(netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
		if reached != 0 {
			t.Fatal(i)
		}
		release()
	}
	if len(ad.from) != 0 || ad.total != 0 {
		t.Errorf("%d addresses are remembered, %d connections counted, after all have gone", len(ad.from), ad.total)
	}
}

func TestAdmissionOfManyAtOnce(t *testing.T) {
	ad := newAdmission(10, 0)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 1000 {
				if release, reached := ad.admitHTTP(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}); reached == 0 {
					release()
				}
			}
		})
	}
	wg.Wait()
	if ad.total != 0 {
		t.Errorf("%d connections are counted after all have gone", ad.total)
	}
}
