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
	"holdfast/internal/test/harness"
)

// Failed dials are retried after random delays between minRedial and maxRedial.
func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 0, 2)
		time.Sleep(time.Minute)
		net.mu.Lock()
		defer net.mu.Unlock()
		if n := len(net.dialTimes); n < 60_000/300 || n > 60_000/100 {
			t.Errorf("%d dials in a minute", n)
		}
		different := map[time.Duration]bool{}
		for i := 1; i < len(net.dialTimes); i++ {
			pause := net.dialTimes[i].Sub(net.dialTimes[i-1])
			if pause < minRedial || pause > maxRedial || i == 1 && pause > 100*time.Millisecond {
				t.Errorf("pause %d was %v", i, pause)
			}
			different[pause] = true
		}
		if len(different) < len(net.dialTimes)/2 {
			t.Errorf("%d different pauses of %d", len(different), len(net.dialTimes))
		}
		for _, input := range x.owner.takeInputs() {
			if input != "dial 1 failed" { // the address has never worked
				t.Errorf("told %q", input)
			}
		}
	})
}

// An unreachable peer is logged once per outage, and only after a delay.
func TestUnreachablePeerIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		a := net.startNode(t, 0, 2)
		for round := range 3 {
			time.Sleep(4 * time.Second)
			if n := strings.Count(a.log.String(), "peer not reached"); n != round {
				t.Errorf("round %d: told %d times within four seconds", round, n)
			}
			time.Sleep(time.Minute)
			if n := strings.Count(a.log.String(), "peer not reached"); n != round+1 {
				t.Errorf("round %d: told %d times after a minute", round, n)
			}
			b := net.startNode(t, 1, 2)
			time.Sleep(time.Minute)
			b.stop()
		}
	})
}

// A dying process may accept a last connection into its backlog. That must not delay the detection
// of its death.
func TestFastRedialAfterReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		net.dropsLeft[nodeAddr(1)] = 2
		x := net.startNode(t, 0, 2)
		x.transport.dialerFor(1).addressWorked.Store(true)
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		x.owner.expect(t, "dial 1 failed", "dial 1 failed", "dial 1 refused")
		net.mu.Lock()
		net.dropsLeft[nodeAddr(1)] = 1000
		net.mu.Unlock()
		time.Sleep(time.Minute)
		if n := net.dialCount(nodeAddr(1)); n > 60_000/50*2 {
			t.Errorf("%d dials in a minute of an address that cuts every connection", n)
		}
	})
}

// A dial that times out is reported as failed, not as refused.
func TestDialTimeoutIsNotARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		net.blackholed[nodeAddr(1)] = true
		x := net.startNode(t, 0, 2)
		time.Sleep(x.cfg.Timeout - time.Nanosecond)
		synctest.Wait()
		x.owner.expect(t)
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		x.owner.expect(t, "dial 1 failed")
	})
}

// Redial dials immediately, but at most once per minRedial, so that a peer that closes every link
// does not cause a busy loop.
func TestRedial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 0, 2)
		time.Sleep(10 * time.Second)
		x.owner.takeInputs()
		before := net.dialCount(nodeAddr(1))
		begin := time.Now()
		for range 1000 {
			x.transport.Push(replica.Redial{Peer: 1})
			time.Sleep(time.Millisecond)
		}
		if n := net.dialCount(nodeAddr(1)) - before; n < 19 || n > 21 {
			t.Errorf("%d dials in %v of Redial", n, time.Since(begin))
		}
		time.Sleep(2 * minRedial)
		before = net.dialCount(nodeAddr(1))
		x.transport.Push(replica.Redial{Peer: 1})
		synctest.Wait()
		if n := net.dialCount(nodeAddr(1)) - before; n != 1 {
			t.Errorf("%d dials at once, want 1", n)
		}
	})
}

// A Redial in response to LinkDown takes effect immediately.
func TestRedialAfterLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		a.owner.setHook(func(in replica.Input) {
			if _, ok := in.(replica.LinkDown); ok {
				a.transport.Push(replica.Redial{Peer: 1})
			}
		})
		time.Sleep(time.Minute)
		a.owner.expect(t, "up 1 dialled")
		b.kill()
		synctest.Wait()
		a.owner.expect(t, "down 1", "dial 1 refused")
	})
}

// A Redial is deferred while a second link to the peer exists. When a process with two links dies,
// the machine sends only one Redial.
func TestRedialAfterTwoLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		g := net.connectFakePeer(t, nodeAddr(0), "n1", "n0")
		time.Sleep(time.Minute)
		a.owner.expect(t, "up 1 dialled", "up 2 accepted")
		b.kill()
		synctest.Wait()
		a.transport.Push(replica.Redial{Peer: 1})
		synctest.Wait()
		a.owner.expect(t, "down 1")
		g.raw.Close()
		synctest.Wait()
		a.owner.expect(t, "down 2", "dial 1 failed") // the fake peer was never at that address
	})
}

// The machine ignores a refused dial while it has a link to that peer. If the refusal were reported
// before LinkDown, a dead peer would be detected one backoff later.
func TestNoDialBeforeLinkDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		time.Sleep(time.Minute)
		a.owner.expect(t, "up 1 dialled")
		a.owner.setHook(func(in replica.Input) {
			if _, down := in.(replica.LinkDown); down && !a.transport.isLinked(1) {
				t.Error("the dialer is free to dial before the owner has handled the end of the link")
			}
		})
		a.transport.Push(replica.Redial{Peer: 1})
		b.kill()
		synctest.Wait()
		a.owner.expect(t, "down 1", "dial 1 refused")
	})
}

// Short-lived links increase the backoff, and a stable link resets it.
func TestBackoffAfterLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		b.owner.setHook(func(in replica.Input) {
			if up, ok := in.(replica.LinkUp); ok {
				b.transport.Push(replica.CloseLink{Link: up.Link, Why: "other order of the peers list"})
			}
		})
		a := net.startNode(t, 0, 2)
		time.Sleep(time.Minute)
		if n := net.dialCount(nodeAddr(1)); n > 60_000/100 {
			t.Errorf("%d dials in a minute", n)
		}
		b.owner.setHook(nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		if tries := a.transport.dialers[1].backoffSteps.Load(); tries < 4 {
			t.Errorf("%d tries are counted", tries)
		}
		b.stop()
		synctest.Wait()
		if tries := a.transport.dialers[1].backoffSteps.Load(); tries > 1 {
			t.Errorf("%d tries are counted after a steady link", tries)
		}
	})
}

// A dial reports ECONNREFUSED if all of a host's addresses refuse it, but not for other errors.
func TestDialTCPAddresses(t *testing.T) {
	dead := harness.ReserveAddr(t)
	_, port, _ := net.SplitHostPort(dead)
	if _, err := newResolver().dial(t.Context(), net.JoinHostPort("localhost", port)); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a name whose every address refuses: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := newResolver().dial(ctx, dead); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a dial without time: %v", err)
	}
	for _, bad := range []string{"n1", "no such host.invalid:1", "127.0.0.1:99999"} {
		if _, err := newResolver().dial(t.Context(), bad); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestValidate(t *testing.T) {
	validConfig := func() Config {
		return Config{Peers: peerList(2), Secrets: func() []string { return nil }, Timeout: time.Second}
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
		{"too many", func(c *Config) { c.Peers = peerList(9) }, []string{"has 9 nodes; give 1 to 8"}},
		{"rank", func(c *Config) { c.Rank = -1 }, []string{"rank -1"}},
		{"all at once", func(c *Config) { *c = Config{Rank: 1, Peers: []Peer{{}, {}}} },
			[]string{"name of 0 bytes", "give http://host:port", "cluster secret: required", "suspicion time 0s"}},
		{"scheme", func(c *Config) { c.Peers[1].URL = "ws://n1" }, []string{`node "n1": address "ws://n1": give http://`}},
		{"no host", func(c *Config) { c.Peers[1].URL = "http://:7621" }, []string{"give http://"}},
		{"password", func(c *Config) { c.Peers[1].URL = "http://me:hidden@n1" }, []string{"give no user"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := validConfig()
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
	for s, want := range map[string]peerAddress{
		"http://10.0.0.1:7621": {url: "http://10.0.0.1:7621" + Path, hostPort: "10.0.0.1:7621", host: "10.0.0.1"},
		"http://[::1]:7621":    {url: "http://[::1]:7621" + Path, hostPort: "[::1]:7621", host: "::1"},
		"https://n1":           {url: "https://n1" + Path, hostPort: "n1:443", host: "n1", useTLS: true},
		"http://n1/x/":         {url: "http://n1/x" + Path, hostPort: "n1:80", host: "n1"},
	} {
		if got, err := parseAddress(s); err != nil || got != want {
			t.Errorf("%s: got %+v, %v", s, got, err)
		}
	}
}

// Peers that were resolved before can still be dialed while DNS is down.
func TestDialWithoutNameServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	n, addr := newResolver(), net.JoinHostPort("n1.test", port)
	defer n.close()
	for _, c := range []struct {
		what   string
		lookup func(context.Context, string) ([]netip.Addr, error)
		ok     bool
	}{
		{"a name that was never resolved", hangingLookup, false},
		{"one that is resolved", func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		}, true},
		{"one that was, while no name server answers", hangingLookup, true},
		{"one that was, and is not known now", func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }, true},
	} {
		n.lookup = c.lookup
		ctx, cancel := context.WithTimeout(t.Context(), connectRetry)
		nc, err := n.dial(ctx, addr)
		if cancel(); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.what, err)
		}
		if err == nil {
			nc.Close()
		}
	}
}

// If the first of two DNS servers is down, a lookup takes five seconds, far longer than
// a dial. Peers are still resolved, also after their address changes.
func TestDialWithSlowNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newResolver()
		defer n.close()
		for _, now := range []string{"10.0.0.1", "10.0.0.2"} {
			n.lookup = func(ctx context.Context, _ string) ([]netip.Addr, error) {
				if !sleep(ctx, 5*time.Second, nil) && ctx.Err() != nil {
					return nil, ctx.Err()
				}
				return []netip.Addr{netip.MustParseAddr(now)}, nil
			}
			for begin := time.Now(); ; time.Sleep(maxRedial) {
				ctx, cancel := context.WithTimeout(t.Context(), connectRetry)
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

func hangingLookup(ctx context.Context, _ string) ([]netip.Addr, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestSplitBrainIsMentionedOnlyInPriorityMode(t *testing.T) {
	for _, raft := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a := newMemNetwork().startNode(t, 0, 2, func(c *Config) { c.Raft = raft })
			time.Sleep(time.Minute)
			if got := a.log.String(); !strings.Contains(got, "peer not reached") || strings.Contains(got, "both may serve") == raft {
				t.Errorf("raft=%v: %s", raft, got)
			}
		})
	}
}
