//go:build linux

package cluster

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// relay forwards one client program's connections to every node. Unlike proxy, it stalls individual
// connections and still delivers data from closed ones, so requests can overtake each other.
type relay struct {
	addrs    []string // one for each node
	balancer string   // leads to each node in turn
	dialer   net.Dialer
	ctx      context.Context
	workers  sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	conns        map[*relayedConn]bool
	blockedUntil time.Time // nothing is forwarded before this time
}

// relayedConn is one connection through a relay. Index 0 is the program's end and the data that it
// sends; index 1 is the node's.
type relayedConn struct {
	ends         [2]net.Conn
	stalledUntil [2]time.Time
}

// newRelay returns a relay to the given port of the nodes. It dials from an IP address of its own,
// which the limits per address count.
func newRelay(s *testCluster, port string) *relay {
	ctx, stop := context.WithCancel(context.Background())
	r := &relay{ctx: ctx, conns: map[*relayedConn]bool{}}
	r.dialer = net.Dialer{Timeout: dialTimeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(harness.ReserveHost(s.t))}}
	s.t.Cleanup(func() {
		stop()
		r.workers.Wait()
	})
	var targets []string
	for _, n := range s.nodes {
		target := n.host + ":" + port
		targets, r.addrs = append(targets, target), append(r.addrs, r.listen(s.t, n.host, target))
	}
	r.balancer = r.listen(s.t, s.nodes[0].host, targets...)
	return r
}

// listen returns a new address on host, whose connections go to the targets in turn.
func (r *relay) listen(t *testing.T, host string, targets ...string) string {
	ln, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(r.ctx, func() { ln.Close() })
	r.workers.Go(func() {
		for i := 0; ; i++ {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			r.workers.Go(func() { r.serve(c, targets[i%len(targets)]) })
		}
	})
	return ln.Addr().String()
}

func (r *relay) serve(near net.Conn, target string) {
	defer near.Close()
	far, err := r.dialer.Dial("tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	defer context.AfterFunc(r.ctx, func() {
		near.Close()
		far.Close()
	})()
	c := &relayedConn{ends: [2]net.Conn{near, far}}
	r.withLock(func() { r.conns[c] = true })
	defer r.withLock(func() { delete(r.conns, c) })
	var both sync.WaitGroup
	both.Go(func() { r.forward(c, 0) })
	r.forward(c, 1)
	both.Wait()
}

// forward copies data, and finally the close, from one end to the other, waiting out any stall
// first.
func (r *relay) forward(c *relayedConn, from int) {
	defer c.ends[1-from].(*net.TCPConn).CloseWrite()
	buf := make([]byte, 16<<10)
	for {
		n, err := c.ends[from].Read(buf)
		for wait := r.remainingStall(c, from); wait > 0 && r.ctx.Err() == nil; wait = r.remainingStall(c, from) {
			select {
			case <-time.After(wait):
			case <-r.ctx.Done():
			}
		}
		c.ends[1-from].Write(buf[:n]) // ignore errors: the sender must not learn early that the other end is gone
		if err != nil {
			return
		}
	}
}

func (r *relay) remainingStall(c *relayedConn, from int) (wait time.Duration) {
	r.withLock(func() { wait = max(time.Until(c.stalledUntil[from]), time.Until(r.blockedUntil)) })
	return wait
}

func (r *relay) withLock(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// injectFault injects one random fault that lasts for the given time.
func (r *relay) injectFault(rnd *rand.Rand, span time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	until, kind := time.Now().Add(span), rnd.IntN(4)
	if kind <= 1 {
		r.blockedUntil = until
	}
	for c := range r.conns {
		switch {
		case kind == 1: // only the node sees the connection end
			c.ends[1].Close()
		case kind > 1 && rnd.IntN(2) == 0:
			c.stalledUntil[rnd.IntN(2)] = until
		}
	}
}
