package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/clientside/resolve"
	"holdfast/internal/test/fakeserver"
)

// fakeDNS is a dialer with its own names, which behaves like resolve.Dial.
type fakeDNS struct {
	net *fakeserver.Network

	mu      sync.Mutex // guards the fields below
	records map[string][]netip.Addr
	delay   time.Duration
	down    bool
}

func (d *fakeDNS) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *fakeDNS) lookup(ctx context.Context, _, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	d.mu.Lock()
	ips, delay, down := d.records[host], d.delay, d.down
	d.mu.Unlock()
	// Goroutines of a synctest bubble that receive from expired timers at the same moment crash the race
	// detector of Go 1.26, whose timers share one race context per bubble.
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	if down || ctx.Err() != nil {
		return nil, &net.DNSError{Name: host, Err: "the resolver is down"}
	}
	return ips, nil
}

func (d *fakeDNS) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	ips, err := d.lookup(ctx, "ip", cmp.Or(resolve.From(ctx).IP, host))
	if err != nil {
		return nil, err
	}
	resolve.From(ctx).MarkAnswered()
	remote := netip.AddrPortFrom(ips[0], 7620)
	nc, err := d.net.Dial(ctx, network, remote.String())
	if err != nil {
		return nil, err
	}
	return connWithRemote{nc, net.TCPAddrFromAddrPort(remote)}, nil
}

type connWithRemote struct {
	net.Conn
	remote net.Addr
}

func (c connWithRemote) RemoteAddr() net.Addr { return c.remote }

func nodeIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}) }

func nodeIPAddr(i int) string { return nodeIP(i).String() + ":7620" }

// dialByName connects to names, separated by spaces. Each node has its own, and "all" has the addresses of all.
func (h *harness) dialByName(names, cluster string, opts ...Option) *fakeDNS {
	d := &fakeDNS{net: h.net, records: map[string][]netip.Addr{}}
	for i, s := range h.nodes {
		s.Instance, s.Cluster = "i"+s.Node, cluster
		d.records[s.Node], d.records["all"] = []netip.Addr{nodeIP(i)}, append(d.records["all"], nodeIP(i))
		h.net.Add(nodeIPAddr(i), s)
	}
	useDNS := func(c *config) { c.dial, c.lookup = d.dial, d.lookup }
	h.client = h.newClient(strings.Fields(names), append([]Option{useDNS}, opts...)...)
	time.Sleep(time.Second) // until all initial connections are open
	return d
}

// replaceFirst puts a new active node at n1's IP address.
func (h *harness) replaceFirst(instance, cluster string) *fakeserver.Server {
	s := fakeserver.New("n1")
	s.Instance, s.Cluster = instance, cluster
	h.nodes = append(h.nodes, s)
	h.net.Add(nodeIPAddr(0), s)
	h.nodes[0].CutAll()
	synctest.Wait()
	return s
}

func TestLockSurvivesADropDuringADNSOutage(t *testing.T) {
	for _, name := range []string{"n1", "n2", "all"} { // n2 redirects to n1
		for _, delay := range []time.Duration{0, time.Hour} {
			t.Run(fmt.Sprint(name, " ", delay), func(t *testing.T) {
				inBubble(t, 2, func(h *harness) {
					dns := h.dialByName(name, "")
					l := h.acquire("jobs", WithLease(6*time.Second), WithAutoExtend())
					dns.change(func() { dns.down, dns.delay = true, delay })
					h.nodes[0].CutAll()
					time.Sleep(time.Minute)
					h.release(l)
				})
			})
		}
	}
}

// Of a name's addresses, the active node's is the one to try, in whatever order they connected.
func TestLastAddressOfANameWithSeveral(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.nodes[2].Latency = 100 * time.Millisecond
		h.promote(1)
		dns := h.dialByName("all", "", WithFollow(FollowConfigured))
		l := h.acquire("jobs", WithLease(9*time.Second), WithAutoExtend())
		dns.change(func() { dns.down = true })
		h.nodes[1].CutAll()
		time.Sleep(time.Minute)
		h.release(l)
	})
}

// The client has reached every node through one name, and none by the name that it advertises.
func TestAdvertisedNameNeedsNoLookupOnceItsNodeWasReached(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		for _, s := range h.nodes {
			s.Nodes = "n1=n1:7620#in1 n2=n2:7620#in2 n3=n3:7620#in3"
		}
		dns := h.dialByName("all", "ours")
		l := h.acquire("jobs", WithLease(9*time.Second), WithAutoExtend())
		dns.change(func() { dns.down = true })
		h.net.SetMode(nodeIPAddr(0), fakeserver.Refusing)
		for _, s := range slices.Backward(h.nodes) {
			s.CutAll()
			synctest.Wait()
		}
		h.promote(1)
		time.Sleep(time.Minute)
		h.release(l)
	})
}

func TestLastAddressIsRetriedWhileTheLookupHangs(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		dns := h.dialByName("n1", "ours", WithReconnect(10*time.Millisecond))
		dns.change(func() { dns.delay = time.Hour })
		h.net.SetMode(nodeIPAddr(0), fakeserver.Refusing)
		h.nodes[0].CutAll()
		time.Sleep(2 * time.Second)
		h.net.SetMode(nodeIPAddr(0), fakeserver.Serving)
		began := time.Now()
		h.acquire("jobs")
		h.checkElapsed(began, 0, 300*time.Millisecond)
	})
}

func TestWhoIsAcceptedAtTheLastAddress(t *testing.T) {
	for _, c := range []struct {
		name, before, pushed, after string // cluster IDs
		accepted                    bool
	}{
		{"the same cluster", "ours", "", "ours", true},
		{"the ID that it last reported", "later", "ours", "ours", true},
		{"an ID that it had before", "later", "ours", "later", false},
		{"another cluster", "ours", "", "theirs", false},
		{"no IDs", "", "", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				dns := h.dialByName("n1", c.before)
				if c.pushed != "" {
					h.pushClusterID(0, c.pushed)
				}
				dns.change(func() { dns.down = true })
				s := h.replaceFirst("restarted", c.after)
				_, err := h.client.Acquire(h.Context(), "jobs")
				if c.accepted && err != nil {
					h.Fatal(err)
				}
				text := fmt.Sprint(err)
				if !c.accepted && (len(s.Requests()) > 0 || !strings.Contains(text, "resolver is down") || !strings.Contains(text, "192.0.2.1")) {
					h.Errorf("%v; the server got %v", err, s.Requests())
				}
			})
		})
	}
}

// The server that has taken the address says nothing about the client's auth token.
func TestRefusalAtTheLastAddressIsNotPermanent(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		dns := h.dialByName("n1", "ours")
		dns.change(func() { dns.down = true })
		s := fakeserver.New("n1")
		s.Auth = "theirs"
		h.nodes = append(h.nodes, s)
		h.net.Add(nodeIPAddr(0), s)
		h.nodes[0].CutAll()
		synctest.Wait()
		if _, err := h.client.Acquire(h.Context(), "jobs"); !errors.Is(err, ErrNoActive) || errors.Is(err, ErrUnauthorized) || len(s.Conns()) == 0 {
			h.Errorf("%v after %d connections", err, len(s.Conns()))
		}
	})
}

func TestSlowLookupIsUsedIfTheLastAddressFails(t *testing.T) {
	for _, mode := range []fakeserver.Mode{fakeserver.Refusing, fakeserver.Dropping, fakeserver.Unresponsive} {
		inBubble(t, 1, func(h *harness) {
			dns := h.dialByName("n1", "ours", WithReconnect(10*time.Millisecond))
			h.net.Add(nodeIPAddr(9), h.nodes[0])
			h.net.SetMode(nodeIPAddr(0), mode)
			dns.change(func() { dns.delay, dns.records["n1"] = time.Second, []netip.Addr{nodeIP(9)} })
			h.nodes[0].CutAll()
			synctest.Wait()
			began := time.Now()
			h.acquire("jobs")
			h.checkElapsed(began, time.Second, 50*time.Millisecond)
		})
	}
}

func TestLastAddressIsNotTriedOnceTheLookupAnswers(t *testing.T) {
	for _, mode := range []fakeserver.Mode{fakeserver.Refusing, fakeserver.Dropping} {
		inBubble(t, 1, func(h *harness) {
			dns := h.dialByName("n1", "ours")
			before := h.countDials(nodeIPAddr(0))
			h.net.SetMode(nodeIPAddr(9), mode)
			dns.change(func() { dns.records["n1"] = []netip.Addr{nodeIP(9)} })
			h.nodes[0].CutAll()
			time.Sleep(time.Minute)
			if dials := h.countDials(nodeIPAddr(0)) - before; dials > 0 {
				h.Errorf("the old address was dialled %d times", dials)
			}
		})
	}
}

func TestLastAddressesAreLimited(t *testing.T) {
	c := &Client{cfg: config{addrs: []string{"0"}}, lastAddrs: map[string]*lastAddr{}}
	for i := range 10 * maxLastAddrs {
		c.rememberAddrLocked(fmt.Sprint(i), &conn{remoteIP: "192.0.2.1"})
	}
	if len(c.lastAddrs) != maxLastAddrs || c.lastAddrs["0"] == nil {
		t.Errorf("%d addresses; the configured one is %v", len(c.lastAddrs), c.lastAddrs["0"])
	}
}

func TestWhichAddressIsRememberedForAnAdvertisedName(t *testing.T) {
	for _, c := range []struct {
		name, addr, earlier string // earlier is the instance that the name last led to
		tunnelled, replaced bool
	}{
		{"a restarted node", "all:7620", "old", false, true},
		{"a relayed connection", "all:7620", "old", true, false},
		{"another port", "all:8620", "old", false, false},
		{"a second route to the same process", "all:7620", "in1", false, false},
	} {
		client := &Client{lastAddrs: map[string]*lastAddr{"n1:7620": {ip: "192.0.2.1", instance: c.earlier}}}
		client.nodeSearch.nodes = []clusterNode{{addr: "n1:7620", instance: "in1"}}
		client.rememberAdvertisedLocked(&conn{
			endpoint: &endpoint{addr: c.addr}, remoteIP: "192.0.2.9", welcome: welcome{instance: "in1", tunnelled: c.tunnelled},
		})
		if ip := client.lastAddrs["n1:7620"].ip; (ip == "192.0.2.9") != c.replaced {
			t.Errorf("%s: the address is %s", c.name, ip)
		}
	}
}
