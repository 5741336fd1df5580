package link

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

type lookupFunc func(context.Context, string) ([]netip.Addr, error)

func failingLookup(context.Context, string) ([]netip.Addr, error) {
	return nil, errors.New("no name server")
}

func resolvesTo(ip string) lookupFunc {
	return func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr(ip)}, nil }
}

// namedPair is two transports on loopback sockets. n0 knows n1 by a name, which it resolves with lookup.
type namedPair struct {
	t      *testing.T
	n0, n1 *Transport
	addr   string // of n1, with its name
	port   string
	lookup atomic.Value // lookupFunc
	inputs inputChan    // of n0, without failed dials
	stopN1 func()       // its port stays open

	listeners map[string]net.Listener // by IP address, all on port
}

// newNamedPair starts n0, whose lookups fail, and n1 at ip. It returns once n1 has dialed the link or, if
// n0Dials, once n0 has resolved the name and dialed it.
func newNamedPair(t *testing.T, ip string, n0Dials, useTLS bool) *namedPair {
	harness.NeedLinux(t, "a second loopback address")
	p := &namedPair{t: t, inputs: make(inputChan, 100)}
	p.lookup.Store(lookupFunc(failingLookup))
	ln0 := p.listen("127.0.0.1:0")
	p.listeners = map[string]net.Listener{"127.0.0.1": p.listen("127.0.0.1:0")}
	_, p.port, _ = net.SplitHostPort(p.listeners["127.0.0.1"].Addr().String())
	p.listeners["127.0.0.2"] = p.listen("127.0.0.2:" + p.port)
	ln1 := p.listeners[ip]
	p.addr = "n1.test:" + p.port
	cfg := Config{
		Peers:   []Peer{{"n0", "http://" + ln0.Addr().String()}, {"n1", "http://" + p.addr}},
		Secrets: func() []string { return []string{testSecret} }, Timeout: 10 * time.Second,
	}
	if useTLS {
		cert, pool := selfSignedCert(t)
		cfg.Peers[1].URL, cfg.TLS = "https://"+p.addr, func() *tls.Config { return &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"} }
		ln1 = tls.NewListener(ln1, &tls.Config{Certificates: []tls.Certificate{cert}})
	}
	p.n0, _ = New(cfg)
	p.n0.resolver.lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
		return p.lookup.Load().(lookupFunc)(ctx, host)
	}
	want := "up 1 accepted"
	if cfg.Rank = 1; n0Dials {
		cfg.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("no route") }
		p.lookup.Store(resolvesTo(ip))
		want = "up 1 dialled"
	}
	p.n1, _ = New(cfg)
	p.run(p.n0, ln0, func(in replica.Input) {
		if _, failed := in.(replica.DialFailed); !failed {
			p.inputs <- describeInput(in)
		}
	})
	linked := make(inputChan, 100)
	p.stopN1 = p.run(p.n1, ln1, func(in replica.Input) {
		if _, up := in.(replica.LinkUp); up {
			linked <- "up"
		}
	})
	p.inputs.expectNext(t, want)
	linked.expectNext(t, "up")
	return p
}

func (p *namedPair) listen(addr string) net.Listener {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { ln.Close() })
	return ln
}

func (p *namedPair) run(tr *Transport, ln net.Listener, step ownerFunc) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	server := &http.Server{Handler: tr}
	var wg sync.WaitGroup
	wg.Go(func() { tr.Run(ctx, step) })
	wg.Go(func() { server.Serve(ln) })
	p.t.Cleanup(func() { cancel(); server.Close(); wg.Wait() })
	return cancel
}

// startStranger starts a node of another installation with the same names and secret, and makes it the
// address that n0 has cached.
func (p *namedPair) startStranger(ip string) {
	cfg := p.n1.cfg
	cfg.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("no route") }
	stranger, _ := New(cfg)
	p.run(stranger, p.listeners[ip], func(replica.Input) {})
	p.n0.resolver.mu.Lock()
	defer p.n0.resolver.mu.Unlock()
	p.n0.resolver.cachedAddrs["n1.test"] = []netip.Addr{netip.MustParseAddr(ip)}
}

// wantDial checks which IP address DialPeer reaches with this lookup; "" means none.
func (p *namedPair) wantDial(lookup lookupFunc, want string) {
	p.t.Helper()
	p.lookup.Store(lookup)
	ctx, cancel := context.WithTimeout(p.t.Context(), 30*time.Second)
	defer cancel()
	got := ""
	nc, err := p.n0.DialPeer(ctx, "tcp", p.addr)
	if err == nil {
		got, _, _ = net.SplitHostPort(nc.RemoteAddr().String())
		nc.Close()
	}
	if got != want {
		p.t.Errorf("reached %q, want %q: %v", got, want, err)
	}
}

// While DNS fails or hangs, DialPeer reaches the linked process, and not a server at the cached address.
func TestDialPeerWithoutNameServer(t *testing.T) {
	for name, tt := range map[string]struct{ n0Dials, useTLS bool }{"dialled": {true, false}, "accepted": {}, "accepted, TLS": {false, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newNamedPair(t, "127.0.0.1", tt.n0Dials, tt.useTLS)
			p.lookup.Store(lookupFunc(failingLookup))
			p.startStranger("127.0.0.2")
			p.wantDial(failingLookup, "127.0.0.1")
			p.wantDial(hangingLookup, "127.0.0.1")
		})
	}
}

// A stale address may lead back to the node that asks.
func TestOnlyTheDialingEndProvesALink(t *testing.T) {
	t.Parallel()
	p := newNamedPair(t, "127.0.0.1", false, false)
	if !p.n0.IsLinkedFrom(netip.MustParseAddr("127.0.0.1")) || p.n0.IsLinkedFrom(netip.MustParseAddr("127.0.0.2")) {
		t.Error("want a link from 127.0.0.1 only")
	}
	r := httptest.NewRequest(http.MethodGet, Path, nil)
	r.Header.Set(linkHeader, p.n0.findLink(func(*conn) bool { return true }).tag.question)
	proves := func(n *Transport) bool {
		w := httptest.NewRecorder()
		n.proveLink(w, r)
		return w.Header().Get(linkHeader) != ""
	}
	if asker, peer := proves(p.n0), proves(p.n1); asker || !peer {
		t.Errorf("the node that asks answers: %t; its peer: %t", asker, peer)
	}
}

// The link comes from 127.0.0.1, where n1 does not listen.
func TestDialPeerThatListensElsewhere(t *testing.T) {
	t.Parallel()
	p := newNamedPair(t, "127.0.0.2", false, false)
	p.startStranger("127.0.0.1")
	p.wantDial(failingLookup, "")
	p.wantDial(func(ctx context.Context, host string) ([]netip.Addr, error) {
		if sleep(ctx, 2*slowLookup, nil); ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return resolvesTo("127.0.0.2")(ctx, host)
	}, "127.0.0.2")
	p.wantDial(failingLookup, "127.0.0.2")
}

func TestDialPeerNeedsALinkOrALookup(t *testing.T) {
	t.Parallel()
	p := newNamedPair(t, "127.0.0.2", true, false)
	p.lookup.Store(lookupFunc(failingLookup))
	p.stopN1()
	p.inputs.expectNext(t, "down 1")
	for p.n0.isLinked(1) { // the owner hears of it just before the link is removed
		runtime.Gosched()
	}
	p.wantDial(failingLookup, "")
	p.wantDial(resolvesTo("127.0.0.2"), "127.0.0.2")
}

// A node whose peer has dialed the link learns that peer's address, to find it again while DNS fails.
func TestLinkedPeerIsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, _ := New(Config{Peers: []Peer{{Name: "n0"}, {"n1", "http://n1.test"}}, Secrets: func() []string { return nil }, Timeout: time.Second})
		defer tr.resolver.close()
		var lookup atomic.Value
		lookup.Store(lookupFunc(failingLookup))
		tr.resolver.lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return lookup.Load().(lookupFunc)(ctx, host)
		}
		tr.links[1] = &conn{peerRank: 1}
		go tr.dialers[1].run(t.Context())
		for _, ip := range []string{"10.0.0.1", "10.0.0.2"} {
			synctest.Wait()
			lookup.Store(resolvesTo(ip))
			time.Sleep(time.Minute)
			if got := tr.resolver.cached("n1.test"); len(got) != 1 || got[0].String() != ip {
				t.Errorf("cached %v, want %s", got, ip)
			}
		}
	})
}
