//go:build linux

package cluster

import (
	"context"
	"net"
	"sync"
	"time"
)

// relay carries one program's connections to every node. Unlike a proxy it disturbs
// single connections, and still delivers what a closed one has sent, so that requests
// overtake each other.
type relay struct {
	addrs []string
	ctx   context.Context
	run   sync.WaitGroup

	mu     sync.Mutex // guards what follows
	conns  map[*relayed]bool
	cutOff time.Time // nothing gets through before
}

// relayed is one connection. Index 0 is the program's end and what it sends, 1 the node's.
type relayed struct {
	ends    [2]net.Conn
	stalled [2]time.Time
}

func newRelay(s *set) *relay {
	ctx, stop := context.WithCancel(context.Background())
	r := &relay{ctx: ctx, conns: map[*relayed]bool{}}
	s.t.Cleanup(func() {
		stop()
		r.run.Wait()
	})
	for _, n := range s.nodes {
		ln, err := net.Listen("tcp", n.host+":0")
		if err != nil {
			s.t.Fatal(err)
		}
		context.AfterFunc(ctx, func() { ln.Close() })
		r.addrs = append(r.addrs, ln.Addr().String())
		r.run.Go(func() {
			for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
				r.run.Go(func() { r.serve(c, n.native()) })
			}
		})
	}
	return r
}

func (r *relay) serve(near net.Conn, target string) {
	defer near.Close()
	far, err := net.DialTimeout("tcp", target, dialLimit)
	if err != nil {
		return
	}
	defer far.Close()
	defer context.AfterFunc(r.ctx, func() {
		near.Close()
		far.Close()
	})()
	c := &relayed{ends: [2]net.Conn{near, far}}
	r.locked(func() { r.conns[c] = true })
	defer r.locked(func() { delete(r.conns, c) })
	var both sync.WaitGroup
	both.Go(func() { r.carry(c, 0) })
	r.carry(c, 1)
	both.Wait()
}

// carry delivers what one end sends, and at last its close, once nothing holds it back.
func (r *relay) carry(c *relayed, from int) {
	defer c.ends[1-from].(*net.TCPConn).CloseWrite()
	buf := make([]byte, 16<<10)
	for {
		n, err := c.ends[from].Read(buf)
		for wait := r.delay(c, from); wait > 0 && r.ctx.Err() == nil; wait = r.delay(c, from) {
			select {
			case <-time.After(wait):
			case <-r.ctx.Done():
			}
		}
		c.ends[1-from].Write(buf[:n]) // the other end may be gone, which this one must not learn early
		if err != nil {
			return
		}
	}
}

func (r *relay) delay(c *relayed, from int) (wait time.Duration) {
	r.locked(func() { wait = max(time.Until(c.stalled[from]), time.Until(r.cutOff)) })
	return wait
}

func (r *relay) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// disturb injects one random fault.
func (r *relay) disturb(s *set) {
	r.mu.Lock()
	defer r.mu.Unlock()
	until, kind := time.Now().Add(upTo(s.rand, 5*time.Second)), s.rand.IntN(4)
	if kind <= 1 {
		r.cutOff = until
	}
	for c := range r.conns {
		switch {
		case kind == 1: // only the node sees the connection end
			c.ends[1].Close()
		case kind > 1 && s.rand.IntN(2) == 0:
			c.stalled[s.rand.IntN(2)] = until
		}
	}
}
