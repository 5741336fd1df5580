package link

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/testaddr"
)

// Dials that fail come again, each after a pause of its own within the bounds.
func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		x := net.start(t, 0, 2)
		time.Sleep(time.Minute)
		net.mu.Lock()
		defer net.mu.Unlock()
		if n := len(net.dials); n < 60_000/300 || n > 60_000/100 {
			t.Errorf("%d dials in a minute", n)
		}
		different := map[time.Duration]bool{}
		for i := 1; i < len(net.dials); i++ {
			pause := net.dials[i].Sub(net.dials[i-1])
			if pause < minRedial || pause > maxRedial || i == 1 && pause > 100*time.Millisecond {
				t.Errorf("pause %d was %v", i, pause)
			}
			different[pause] = true
		}
		if len(different) < len(net.dials)/2 {
			t.Errorf("%d different pauses of %d", len(different), len(net.dials))
		}
		for _, told := range x.owner.take() {
			if told != "dial 1 refused" {
				t.Errorf("told %q", told)
			}
		}
	})
}

// A peer that can't be reached is told of once, not where it is back soon, and again when it is lost again.
func TestMissingPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, 0, 2)
		for round := range 3 {
			time.Sleep(4 * time.Second)
			if n := strings.Count(a.log.String(), "peer not reached"); n != round {
				t.Errorf("round %d: told %d times within four seconds", round, n)
			}
			time.Sleep(time.Minute)
			if n := strings.Count(a.log.String(), "peer not reached"); n != round+1 {
				t.Errorf("round %d: told %d times after a minute", round, n)
			}
			b := net.start(t, 1, 2)
			time.Sleep(time.Minute)
			b.stop()
		}
	})
}

// A process that is being killed may take a last connection into its backlog:
// that must not keep its death from being noticed.
func TestDialThatIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		net.cut[addr(1)] = 2
		x := net.start(t, 0, 2)
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		x.owner.want(t, "dial 1 failed", "dial 1 failed", "dial 1 refused")
		net.mu.Lock()
		net.cut[addr(1)] = 1000
		net.mu.Unlock()
		time.Sleep(time.Minute)
		if n := net.dialled(addr(1)); n > 60_000/50*2 {
			t.Errorf("%d dials in a minute of an address that cuts every connection", n)
		}
	})
}

// An address that is silent is no dead process.
func TestSilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		net.silent[addr(1)] = true
		x := net.start(t, 0, 2)
		time.Sleep(300*time.Millisecond - time.Nanosecond)
		synctest.Wait()
		x.owner.want(t)
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		x.owner.want(t, "dial 1 failed")
	})
}

// Redial dials now, but not again within the shortest pause: a peer that
// refuses each link once it is up must not be dialled without end.
func TestRedial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		x := net.start(t, 0, 2)
		time.Sleep(10 * time.Second)
		x.owner.take()
		before := net.dialled(addr(1))
		begin := time.Now()
		for range 1000 {
			x.tr.Push(replica.Redial{Peer: 1})
			time.Sleep(time.Millisecond)
		}
		if n := net.dialled(addr(1)) - before; n < 19 || n > 21 {
			t.Errorf("%d dials in %v of Redial", n, time.Since(begin))
		}
		time.Sleep(2 * minRedial)
		before = net.dialled(addr(1))
		x.tr.Push(replica.Redial{Peer: 1})
		synctest.Wait()
		if n := net.dialled(addr(1)) - before; n != 1 {
			t.Errorf("%d dials at once, want 1", n)
		}
	})
}

// The machine's answer to a link that goes down is a Redial: it happens at once.
func TestRedialAfterLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		b := net.start(t, 1, 2, deaf)
		a := net.start(t, 0, 2)
		a.owner.then(func(in replica.Input) {
			if _, ok := in.(replica.LinkDown); ok {
				a.tr.Push(replica.Redial{Peer: 1})
			}
		})
		time.Sleep(time.Minute)
		a.owner.want(t, "up 1 dialled")
		b.kill()
		synctest.Wait()
		a.owner.want(t, "down 1", "dial 1 refused")
	})
}

// A Redial that comes while a second link to the peer stands is done when that
// one is gone: where a process dies with both, the machine asks once.
func TestRedialAfterTwoLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		b := net.start(t, 1, 2, deaf)
		a := net.start(t, 0, 2)
		g := net.visit(t, addr(0), "n1", "n0")
		time.Sleep(time.Minute)
		a.owner.want(t, "up 1 dialled", "up 2 accepted")
		b.kill()
		synctest.Wait()
		a.tr.Push(replica.Redial{Peer: 1})
		synctest.Wait()
		a.owner.want(t, "down 1")
		g.raw.Close()
		synctest.Wait()
		a.owner.want(t, "down 2", "dial 1 refused")
	})
}

// The machine ignores a refused dial while it counts on a link to that peer. If the refusal
// came before the end of the link, a dead peer would be noticed one backoff later.
func TestNoDialBeforeLinkDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		b := net.start(t, 1, 2, deaf)
		a := net.start(t, 0, 2)
		time.Sleep(time.Minute)
		a.owner.want(t, "up 1 dialled")
		a.owner.then(func(in replica.Input) {
			if _, down := in.(replica.LinkDown); down && !a.tr.linked(1) {
				t.Error("the dialer is free to dial before the owner has handled the end of the link")
			}
		})
		a.tr.Push(replica.Redial{Peer: 1})
		b.kill()
		synctest.Wait()
		a.owner.want(t, "down 1", "dial 1 refused")
	})
}

// One that ends soon after it began is followed by longer and longer pauses; a
// steady one lets the next dials come quickly again.
func TestBackoffAfterLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		b := net.start(t, 1, 2, deaf)
		b.owner.then(func(in replica.Input) {
			if up, ok := in.(replica.LinkUp); ok {
				b.tr.Push(replica.CloseLink{Link: up.Link, Why: "other order of the peers list"})
			}
		})
		a := net.start(t, 0, 2)
		time.Sleep(time.Minute)
		if n := net.dialled(addr(1)); n > 60_000/100 {
			t.Errorf("%d dials in a minute", n)
		}
		b.owner.then(nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		if tries := a.tr.peers[1].tries.Load(); tries < 4 {
			t.Errorf("%d tries are counted", tries)
		}
		b.stop()
		synctest.Wait()
		if tries := a.tr.peers[1].tries.Load(); tries > 1 {
			t.Errorf("%d tries are counted after a steady link", tries)
		}
	})
}

// Of a name with several addresses only all of them together are refused.
func TestDialTCPAddresses(t *testing.T) {
	dead := testaddr.Reserve(t)
	_, port, _ := net.SplitHostPort(dead)
	if _, err := newNames().dial(t.Context(), net.JoinHostPort("localhost", port)); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a name whose every address refuses: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := newNames().dial(ctx, dead); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a dial without time: %v", err)
	}
	for _, bad := range []string{"n1", "no such host.invalid:1", "127.0.0.1:99999"} {
		if _, err := newNames().dial(t.Context(), bad); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestValidate(t *testing.T) {
	good := func() Config {
		return Config{Peers: list(2), Secrets: func() []string { return nil }, Timeout: time.Second}
	}
	for _, tt := range []struct {
		name  string
		spoil func(*Config)
		want  []string
	}{
		{"good", func(*Config) {}, nil},
		{"own address missing", func(c *Config) { c.Peers[0].URL = "" }, nil},
		{"a path", func(c *Config) { c.Peers[1].URL = "https://n1/holdfast/" }, nil},
		{"nobody", func(c *Config) { c.Peers = nil }, []string{"has 0 nodes", "rank 0"}},
		{"too many", func(c *Config) { c.Peers = list(9) }, []string{"has 9 nodes; give 1 to 8"}},
		{"rank", func(c *Config) { c.Rank = -1 }, []string{"rank -1"}},
		{"all at once", func(c *Config) { *c = Config{Rank: 1, Peers: []Peer{{}, {}}} },
			[]string{"name of 0 bytes", "give http://host:port", "cluster secret: required", "suspicion time 0s"}},
		{"scheme", func(c *Config) { c.Peers[1].URL = "ws://n1" }, []string{`node "n1": address "ws://n1": give http://`}},
		{"no host", func(c *Config) { c.Peers[1].URL = "http://:7621" }, []string{"give http://"}},
		{"password", func(c *Config) { c.Peers[1].URL = "http://me:hidden@n1" }, []string{"give no user"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := good()
			tt.spoil(&cfg)
			err := cfg.Validate()
			if (err == nil) != (tt.want == nil) {
				t.Fatalf("got %v", err)
			}
			for _, w := range tt.want {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("got %q, want %q in it", err, w)
				}
			}
			if err != nil && strings.Contains(err.Error(), "hidden") {
				t.Errorf("a password is in %q", err)
			}
		})
	}
}

func TestParseAddress(t *testing.T) {
	for s, want := range map[string]address{
		"http://10.0.0.1:7621": {url: "http://10.0.0.1:7621" + Path, dial: "10.0.0.1:7621", host: "10.0.0.1"},
		"http://[::1]:7621":    {url: "http://[::1]:7621" + Path, dial: "[::1]:7621", host: "::1"},
		"https://n1":           {url: "https://n1" + Path, dial: "n1:443", host: "n1", secure: true},
		"http://n1/x/":         {url: "http://n1/x" + Path, dial: "n1:80", host: "n1"},
	} {
		if got, err := parseAddress(s); err != nil || got != want {
			t.Errorf("%s: got %+v, %v", s, got, err)
		}
	}
}

// A name server that is gone parts no nodes that have found each other before.
func TestDialWithoutNameServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	n, addr := newNames(), net.JoinHostPort("n1.test", port)
	defer n.close()
	for _, c := range []struct {
		what   string
		lookup func(context.Context, string) ([]netip.Addr, error)
		ok     bool
	}{
		{"a name that was never resolved", noAnswer, false},
		{"one that is resolved", func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		}, true},
		{"one that was, while no name server answers", noAnswer, true},
		{"one that was, and is not known now", func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }, true},
	} {
		n.lookup = c.lookup
		ctx, cancel := context.WithTimeout(t.Context(), dialTimeout)
		nc, err := n.dial(ctx, addr)
		if cancel(); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.what, err)
		}
		if err == nil {
			nc.Close()
		}
	}
}

// Where the first of two name servers is gone a name takes five seconds, far more than a dial has. Peers are found
// all the same, and found again where they have moved to.
func TestDialWithSlowNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNames()
		defer n.close()
		for _, now := range []string{"10.0.0.1", "10.0.0.2"} {
			n.lookup = func(ctx context.Context, _ string) ([]netip.Addr, error) {
				if !sleep(ctx, 5*time.Second, nil) && ctx.Err() != nil {
					return nil, ctx.Err()
				}
				return []netip.Addr{netip.MustParseAddr(now)}, nil
			}
			for begin := time.Now(); ; time.Sleep(maxRedial) {
				ctx, cancel := context.WithTimeout(t.Context(), dialTimeout)
				ips, err := n.resolve(ctx, "n1.test")
				in := ctx.Err() == nil
				if cancel(); err == nil && in && ips[0].String() == now {
					break
				}
				if time.Since(begin) > 12*time.Second {
					t.Fatalf("%s is not found: %v, %v", now, ips, err)
				}
			}
		}
	})
}

func noAnswer(ctx context.Context, _ string) ([]netip.Addr, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
