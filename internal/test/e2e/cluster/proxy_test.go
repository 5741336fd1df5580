//go:build linux

package cluster

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/internal/test/testseed"
)

// proxy forwards the connections that one node dials to another. It can stall, delay and cut them.
type proxy struct {
	addr       string // listen address
	target     string
	listener   net.Listener
	directions [2]*proxyDirection // 0: dialer to target; 1: the reverse
	workers    sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	conns map[*proxiedConn]bool
	isCut bool
}

// proxiedConn is a connection through a proxy.
type proxiedConn struct {
	ends      [2]net.Conn // 0: to the dialer; 1: to the target
	halfOpen  atomic.Bool // closed toward one end, without the other end noticing
	closed    chan struct{}
	closeOnce sync.Once // guards close
}

func (c *proxiedConn) close() {
	c.closeOnce.Do(func() {
		close(c.closed)
		c.ends[0].Close()
		c.ends[1].Close()
	})
}

// proxyDirection controls the traffic in one direction of a proxy.
type proxyDirection struct {
	rand *rand.Rand

	mu      sync.Mutex // guards the fields below
	stalled bool       // data is held back while set
	jitter  time.Duration
	changed chan struct{}
}

func newProxyDirection(rnd *rand.Rand) *proxyDirection {
	return &proxyDirection{rand: rnd, changed: make(chan struct{})}
}

// randomDuration returns a random duration below limit.
func randomDuration(rnd *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(int64(limit)))
}

func (w *proxyDirection) configure(stalled bool, jitter time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalled, w.jitter = stalled, jitter
	close(w.changed)
	w.changed = make(chan struct{})
}

// waitToForward blocks while the direction is stalled, and then for a random jitter.
func (w *proxyDirection) waitToForward(end <-chan struct{}) {
	for {
		w.mu.Lock()
		stalled, jitter, changed := w.stalled, w.jitter, w.changed
		w.mu.Unlock()
		if stalled {
			select {
			case <-changed:
				continue
			case <-end:
				return
			}
		}
		if jitter > 0 {
			timer := time.NewTimer(randomDuration(w.rand, jitter))
			defer timer.Stop()
			select {
			case <-timer.C:
			case <-end:
			}
		}
		return
	}
}

func newProxy(t *testing.T, addr, target string) *proxy {
	t.Helper()
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	rnd := testseed.Rand(t)
	p := &proxy{addr: addr, target: target, listener: ln, directions: [2]*proxyDirection{newProxyDirection(rnd), newProxyDirection(rnd)}, conns: map[*proxiedConn]bool{}}
	p.workers.Go(p.acceptLoop)
	t.Cleanup(func() {
		ln.Close()
		p.setCut(true)
		p.workers.Wait()
	})
	return p
}

func (p *proxy) acceptLoop() {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.workers.Go(func() { p.serve(c) })
	}
}

func (p *proxy) serve(c net.Conn) {
	defer c.Close()
	far, err := net.DialTimeout("tcp", p.target, dialTimeout)
	if err != nil {
		return
	}
	both := &proxiedConn{ends: [2]net.Conn{c, far}, closed: make(chan struct{})}
	defer both.close()
	if !p.registerConn(both) {
		return
	}
	var run sync.WaitGroup
	for from, way := range p.directions {
		run.Go(func() { way.forward(both, from) })
	}
	run.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, both)
}

// forward copies data from one end of c to the other, in fragments of random size.
func (w *proxyDirection) forward(c *proxiedConn, from int) {
	buf := make([]byte, 16<<10)
	for {
		n, err := c.ends[from].Read(buf[:1+w.rand.IntN(len(buf))])
		if n > 0 {
			w.waitToForward(c.closed)
			if _, failed := c.ends[1-from].Write(buf[:n]); err == nil && !c.halfOpen.Load() {
				err = failed
			}
		}
		if err != nil {
			if !c.halfOpen.Load() {
				c.close()
			}
			return
		}
	}
}

func (p *proxy) registerConn(c *proxiedConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isCut {
		return false
	}
	p.conns[c] = true
	return true
}

// closeOneSide closes all current connections toward one end only: 0 for the dialer, 1 for the
// target.
func (p *proxy) closeOneSide(end int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		c.halfOpen.Store(true)
		c.ends[end].(*net.TCPConn).CloseWrite()
	}
}

// setCut(true) closes all connections and rejects new ones until setCut(false).
func (p *proxy) setCut(cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isCut = cut
	if cut {
		for c := range p.conns {
			c.close()
		}
	}
}

// proxiedCluster is a cluster whose nodes reach each other only through proxies.
type proxiedCluster struct {
	*testCluster
	proxies map[[2]int]*proxy // by the ranks of dialer and target
}

func newProxiedCluster(t *testing.T, n int, env ...string) *proxiedCluster {
	t.Helper()
	p := &proxiedCluster{newCluster(t, n, env...), map[[2]int]*proxy{}}
	for i, from := range p.nodes {
		var list []string
		for j, to := range p.nodes {
			url := to.url()
			if i != j {
				addr := harness.ReserveHost(t) + ":" + httpPort
				p.proxies[[2]int{i, j}] = newProxy(t, addr, to.host+":"+httpPort)
				url = "http://" + addr
			}
			list = append(list, to.name+"="+url)
		}
		from.setEnv("HOLDFAST_PEERS", strings.Join(list, ","))
		from.setEnv("HOLDFAST_ADVERTISE_HTTP", from.url())
		from.setEnv("HOLDFAST_ADVERTISE_NATIVE", from.nativeAddr())
	}
	return p
}

// setStalled stalls or resumes the traffic from one node to another, whichever of them dialed.
func (p *proxiedCluster) setStalled(from, to int, stalled bool) {
	p.proxies[[2]int{from, to}].directions[0].configure(stalled, 0)
	p.proxies[[2]int{to, from}].directions[1].configure(stalled, 0)
}

// closeOneSide closes the link between two nodes so that only the first notices.
func (p *proxiedCluster) closeOneSide(first, second int) {
	p.proxies[[2]int{first, second}].closeOneSide(0)
	p.proxies[[2]int{second, first}].closeOneSide(1)
}

// setJitter delays every fragment between any two nodes by up to d.
func (p *proxiedCluster) setJitter(d time.Duration) {
	for _, px := range p.proxies {
		px.directions[0].configure(false, d)
		px.directions[1].configure(false, d)
	}
}

// setCut cuts or restores the link between two nodes.
func (p *proxiedCluster) setCut(a, b int, cut bool) {
	p.proxies[[2]int{a, b}].setCut(cut)
	p.proxies[[2]int{b, a}].setCut(cut)
}

// awaitPeerEvent waits for a log line after mark with the given event about peer.
func (n *node) awaitPeerEvent(peer *node, event string, mark int) {
	n.t.Helper()
	n.proc.Log.AwaitLine(n.t, fmt.Sprintf("%s: %s of %s", n.name, event, peer.name), mark, func(l harness.Line) bool {
		return l.Field("event") == event && l.Field("peer") == peer.name
	})
}
