package client

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestSwitchoverBehindBalancer(t *testing.T) {
	for name, redirect := range map[string][2]string{
		"unreachable address": {"private:7620", "n2"},
		"the balancer itself": {"balancer:7620", "n2"},
		"no active known":     {},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				h.net.Add("balancer:7620", h.nodes[0])
				h.net.SetMode("private:7620", fakeserver.Dropping)
				h.client = h.newClient([]string{"balancer"})
				time.Sleep(time.Second) // until all initial connections are open
				l := h.acquire("jobs", WithLease(9*time.Second), WithAutoExtend(), BoundToConnection())
				h.nodes[1].SetRole(wire.RoleActive, "", "")
				h.nodes[0].Demote(redirect[0], redirect[1])
				time.Sleep(2 * time.Second) // until the balancer's next health check
				h.net.Add("balancer:7620", h.nodes[1])
				time.Sleep(time.Minute)
				h.release(l)
				if conns := h.client.Status().Conns; len(conns) > 4 {
					h.Errorf("connections pile up: %+v", conns)
				}
			})
		})
	}
}

func TestRoundRobinBalancer(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		var turn atomic.Int32
		h.client = h.newClient([]string{"balancer"}, WithFollow(FollowConfigured), WithDialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return h.net.Dial(ctx, network, h.addrs()[turn.Add(1)%3])
		}))
		began := time.Now()
		h.acquire("jobs")
		h.checkElapsed(began, 0, time.Second)
	})
}

// dialDNSName connects to one name that has an address per node. Like package net, the dialer uses
// the first address when it is given the name.
func (h *harness) dialDNSName() {
	var ips []netip.Addr
	for i, s := range h.nodes {
		ips = append(ips, netip.MustParseAddr(fmt.Sprint("192.0.2.", i+1)))
		h.net.Add(ips[i].String()+":7620", s)
	}
	h.client = h.newClient([]string{"locks"}, WithFollow(FollowConfigured), func(c *config) {
		c.lookup = func(context.Context, string, string) ([]netip.Addr, error) { return ips, nil }
		c.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "locks:7620" {
				addr = "192.0.2.1:7620"
			}
			return h.net.Dial(ctx, network, addr)
		}
	})
}

func TestDNSNameWhoseFirstAddressDoesNotServe(t *testing.T) {
	for _, mode := range []fakeserver.Mode{fakeserver.Serving, fakeserver.Refusing, fakeserver.Dropping, fakeserver.Unresponsive} {
		inBubble(t, 3, func(h *harness) {
			h.nodes[0].SetRole(wire.RoleStandby, "", "")
			h.nodes[2].SetRole(wire.RoleActive, "", "")
			h.net.SetMode("192.0.2.1:7620", mode)
			began := time.Now()
			h.dialDNSName()
			h.acquire("jobs")
			h.checkElapsed(began, 0, 0)
		})
	}
}

func TestDNSNameWhoseActiveNodeFallsSilent(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dialDNSName()
		time.Sleep(time.Minute)
		h.nodes[1].CutAll() // as if n2 restarted
		h.acquire("first")
		h.nodes[0].Vanish()
		h.net.SetMode("192.0.2.1:7620", fakeserver.Dropping)
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		began := time.Now()
		h.acquire("jobs")
		h.checkElapsed(began, 0, 2*time.Second)
	})
}

func TestDNSNameWithoutReachableNode(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.net.SetMode("192.0.2.1:7620", fakeserver.Refusing)
		h.net.SetMode("192.0.2.2:7620", fakeserver.Dropping)
		began := time.Now()
		h.dialDNSName()
		_, err := h.client.Acquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		h.checkElapsed(began, connectTimeout, 0)
	})
}

func TestDefaultPort(t *testing.T) {
	for addr, want := range map[string]string{
		"n1": "n1:7620", "10.0.0.1": "10.0.0.1:7620", "::1": "::1", "[::1]": "[::1]:7620",
		"n1:1": "n1:1", "[::1]:1": "[::1]:1", "": "", "7620": "7620", "n1,n2": "n1,n2",
	} {
		if got := withDefaultPort(addr); got != want {
			t.Errorf("%q: %q, want %q", addr, got, want)
		}
	}
}

// The redial must not wait for the next jittered poll, which could come after a bound lock is lost.
func TestPossibleBalancerIsRedialledOnTime(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.net.Add("balancer:7620", h.nodes[0])
		h.client = h.newClient([]string{"balancer"})
		h.acquire("first")
		time.Sleep(time.Second) // until all initial connections are open
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("", "")
		h.net.Add("balancer:7620", h.nodes[1])
		began := time.Now()
		h.acquire("second")
		h.checkElapsed(began, 3*time.Second, 10*time.Millisecond)
	})
}

func TestSlowLookupDelaysNoOtherAddress(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.net.SetMode("slow:7620", fakeserver.Dropping)
		began := time.Now()
		h.client = h.newClient([]string{"slow", "n1"}, func(c *config) {
			c.lookup = func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})
		h.acquire("jobs")
		h.checkElapsed(began, listCheckTime, 0)
	})
}

// Over a slow link, a dial of a URL with every poll would use up the connections that an outbound proxy
// allows. A TCP balancer needs them all, because nothing else replaces a dial that hangs.
func TestSearchLimitsPendingDialsOfEachURL(t *testing.T) {
	const unlimited = -1
	for name, c := range map[string]struct {
		addrs []string
		want  map[time.Duration]int // pending dials after that time
	}{
		"one URL":  {[]string{"https://a"}, map[time.Duration]int{900 * time.Millisecond: 2, 1900 * time.Millisecond: 3}},
		"two URLs": {[]string{"https://a", "https://b"}, map[time.Duration]int{900 * time.Millisecond: 4}},
		"TCP":      {[]string{"a"}, map[time.Duration]int{1900 * time.Millisecond: unlimited}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				link := &faultyLink{net: h.net}
				h.net.Add("balancer:7620", h.nodes[0])
				dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
					return link.dial(ctx, network, "balancer:7620")
				}
				h.client = h.newClient(c.addrs, WithDialer(dial), WithFollow(FollowConfigured))
				h.acquire("first")
				time.Sleep(time.Second) // until all initial connections are open
				before := link.open.Load()
				link.delay.Store(int64(4 * time.Second))
				h.nodes[1].SetRole(wire.RoleActive, "", "")
				h.nodes[0].Demote("private:7620", "n2")
				h.net.Add("balancer:7620", h.nodes[1])
				for at, want := range c.want {
					time.AfterFunc(at, func() {
						if pending := int(link.open.Load() - before); pending != want && (want != unlimited || pending < 8) {
							h.Errorf("after %v, %d dials are pending, want %d", at, pending, want)
						}
					})
				}
				h.acquire("second")
			})
		})
	}
}
