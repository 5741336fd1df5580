package link

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
)

// routedPair is n0 and n1 with one link. The test decides where n0's dials of n1 lead.
type routedPair struct {
	t      *testing.T
	n0, n1 *testNode
	route  atomic.Value // an address
}

func newRoutedPair(t *testing.T, n0Dials bool, route string) *routedPair {
	network, p := newMemNetwork(), &routedPair{t: t}
	network.blackholed["silent:1"] = true
	p.route.Store("closed:1")
	routed := func(c *Config) {
		c.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
			return network.dial(ctx, p.route.Load().(string))
		}
	}
	p.n0 = network.startNode(t, 0, 2, routed)
	p.route.Store(route)
	if n0Dials {
		p.n1 = network.startNode(t, 1, 2, withoutDialing)
	} else {
		p.n1 = network.startNode(t, 1, 2)
	}
	// n0's backoff ends, and it repeats a check of the address that came before n1 had registered the link.
	time.Sleep(maxRedial)
	synctest.Wait()
	if c := p.n0.transport.findLink(func(*conn) bool { return true }); c == nil || c.dialled != n0Dials {
		t.Fatal("the wrong node has dialed")
	}
	return p
}

func (p *routedPair) wantWrongAfter(wait time.Duration, want ...string) {
	p.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	if got := p.n0.transport.WrongAddresses(); !slices.Equal(got, want) {
		p.t.Errorf("wrong addresses: %q, want %q", got, want)
	}
}

// wantAfterCrash kills n1, and checks what n0's owner learns without any time passing.
func (p *routedPair) wantAfterCrash(want string) {
	p.t.Helper()
	p.route.Store("closed:1")
	p.n0.owner.takeInputs()
	p.n0.owner.setHook(func(in replica.Input) {
		if _, ok := in.(replica.LinkDown); ok {
			p.n0.transport.Push(replica.Redial{Peer: 1})
		}
	})
	p.n1.kill()
	synctest.Wait()
	p.n0.owner.expect(p.t, "down 1", want)
}

func TestAnAddressThatNeverWorkedProvesNoDeath(t *testing.T) {
	for _, route := range []string{"closed:1", "silent:1", nodeAddr(0)} {
		synctest.Test(t, func(t *testing.T) {
			p := newRoutedPair(t, false, route)
			p.wantWrongAfter(2*time.Second, "n1")
			p.n0.expectLog("not reached at its address", "peer=n1")
			p.wantAfterCrash("dial 1 failed")
		})
	}
}

func TestACrashIsProvedAtOnceWhicheverNodeDialed(t *testing.T) {
	for _, n0Dials := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			newRoutedPair(t, n0Dials, nodeAddr(1)).wantAfterCrash("dial 1 refused")
		})
	}
}

func TestAnAddressChangesWhileLinked(t *testing.T) {
	for _, n0Dials := range []bool{false, true} {
		for _, repaired := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				p := newRoutedPair(t, n0Dials, nodeAddr(1))
				p.route.Store("silent:1")
				p.wantWrongAfter(time.Minute)
				p.route.Store("closed:1")
				p.wantWrongAfter(2*verifyInterval, "n1")
				if repaired {
					p.route.Store(nodeAddr(1))
					p.wantWrongAfter(verifyInterval)
					p.wantAfterCrash("dial 1 refused")
				} else {
					p.route.Store("silent:1")
					p.wantWrongAfter(time.Minute, "n1")
					p.wantAfterCrash("dial 1 failed")
				}
			})
		}
	}
}
