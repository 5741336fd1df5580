//go:build linux

package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/replica/link"
	"holdfast/internal/test/harness"
)

// fakePeer is an authenticated peer controlled by the test. It completes the handshake and echoes
// heartbeats to keep its link alive, and otherwise sends only what the test tells it to.
type fakePeer struct {
	t         *testing.T
	target    *node
	rank      replica.Rank
	transport *link.Transport
	heartbeat replica.Heartbeat // template for its heartbeats; nonce and echo are filled in

	mu                       sync.Mutex // guards the fields below
	link                     replica.LinkID
	nonce                    uint64
	targetNonce, echoedNonce uint64
	targetHello              replica.Hello // whose versions the fake peer adopts
	linksLost                int           // number of links that went down
	changed                  chan struct{} // closed and replaced at each input
}

// newFakePeer links to the node to, posing as the last node of the cluster, which must not be
// running.
func newFakePeer(t *testing.T, s *testCluster, to *node, heartbeat replica.Heartbeat) *fakePeer {
	t.Helper()
	rank := replica.Rank(len(s.nodes) - 1)
	x := &fakePeer{t: t, target: to, rank: rank, heartbeat: heartbeat, changed: make(chan struct{})}
	var peers []link.Peer
	for _, n := range s.nodes {
		url := n.url()
		if n != to {
			url = "http://" + n.host + ":1" // nobody listens there
		}
		peers = append(peers, link.Peer{Name: n.name, URL: url})
	}
	tr, err := link.New(link.Config{Rank: rank, Peers: peers, Secrets: func() []string { return []string{clusterSecret} }, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	x.transport = tr
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tr.Run(ctx, x)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	x.await("a link", func() bool { return x.targetNonce > 0 })
	return x
}

// Step implements link.Owner.
func (p *fakePeer) Step(in replica.Input) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch in := in.(type) {
	case replica.LinkUp:
		p.link, p.targetNonce, p.echoedNonce = in.Link, 0, 0
	case replica.LinkDown:
		if in.Link == p.link {
			p.link = 0
			p.linksLost++
		}
	case replica.Received:
		if m, err := replica.DecodeMessage(in.Data); err == nil && in.Link == p.link {
			p.handleMessageLocked(m)
		}
	}
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *fakePeer) helloLocked() *replica.Hello {
	var names []string
	for _, n := range p.target.cluster.nodes {
		names = append(names, n.name)
	}
	return &replica.Hello{
		Name: names[p.rank], Rank: p.rank, Incarnation: 4711, Names: names, Wall: time.Now().UnixMilli(),
		Major: p.targetHello.Major, Minor: p.targetHello.Minor, MaxVersion: p.targetHello.MaxVersion,
	}
}

func (p *fakePeer) handleMessageLocked(m replica.Message) {
	switch m := m.(type) {
	case *replica.Hello:
		p.targetHello = *m
		p.sendLocked(p.helloLocked())
	case *replica.Heartbeat:
		p.targetNonce, p.echoedNonce = m.Nonce, m.Echo
		p.sendHeartbeatLocked(false)
	}
}

func (p *fakePeer) sendHeartbeatLocked(ask bool) {
	h := p.heartbeat
	p.nonce++
	h.Nonce, h.Echo, h.Ask = p.nonce, p.targetNonce, ask
	p.sendLocked(&h)
}

func (p *fakePeer) sendLocked(m replica.Message) {
	if p.link != 0 {
		p.transport.Push(replica.Send{Link: p.link, Lane: replica.Control, Msg: m})
	}
}

// send sends messages and returns once the target has processed them or dropped the link.
func (p *fakePeer) send(ms ...replica.Message) {
	p.t.Helper()
	p.await("a link", func() bool { return p.link != 0 && p.targetNonce > 0 })
	p.mu.Lock()
	lost := p.linksLost
	for _, m := range ms {
		p.sendLocked(m)
	}
	p.sendHeartbeatLocked(true)
	upto := p.nonce
	p.mu.Unlock()
	p.await("an answer", func() bool { return p.linksLost > lost || p.echoedNonce >= upto })
}

func (p *fakePeer) await(what string, ok func() bool) {
	p.t.Helper()
	deadline := time.After(harness.Timeout)
	for {
		p.mu.Lock()
		done, heard := ok(), p.changed
		p.mu.Unlock()
		if done {
			return
		}
		select {
		case <-heard:
		case <-p.target.proc.Exited():
			p.t.Fatalf("waiting for %s: %s has ended:\n%.4000s", what, p.target.name, p.target.proc.Log.Text())
		case <-deadline:
			p.t.Fatalf("timed out waiting for %s from %s", what, p.target.name)
		}
	}
}
