package link

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/replica"
)

// path is the way from n0 to n1 in a synctest bubble. Like a proxy, it has a queue without a limit.
type path struct {
	mu          sync.Mutex
	roundTrip   time.Duration
	bitRate     float64 // towards n1
	freeAt      time.Time
	longestWait time.Duration // in the queue
}

func (p *path) change(roundTrip time.Duration, bitRate float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.roundTrip, p.bitRate = roundTrip, bitRate
}

// takeLongestWait returns the longest wait since the last call.
func (p *path) takeLongestWait() (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait, p.longestWait = p.longestWait, 0
	return wait
}

// delay returns the time for one direction, without the queue.
func (p *path) delay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.roundTrip / 2
}

// enqueue returns when n bytes leave the queue.
func (p *path) enqueue(n int) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := max(time.Until(p.freeAt), 0)
	p.longestWait = max(p.longestWait, wait)
	p.freeAt = time.Now().Add(wait + time.Duration(float64(n)*8/p.bitRate*float64(time.Second)))
	return p.freeAt
}

// Write puts the data of another connection into the queue.
func (p *path) Write(b []byte) (int, error) {
	p.enqueue(len(b))
	return len(b), nil
}

// route makes a node dial through the path. Connecting takes a round trip.
func (p *path) route(t *testing.T) func(*Config) {
	var carriers sync.WaitGroup
	t.Cleanup(carriers.Wait)
	return func(c *Config) {
		direct := c.Dial
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if sleep(ctx, 2*p.delay(), nil); ctx.Err() != nil {
				return nil, ctx.Err()
			}
			far, err := direct(ctx, addr)
			if err != nil {
				return nil, err
			}
			outer, near := net.Pipe()
			p.carry(&carriers, near, far, p.enqueue)
			p.carry(&carriers, far, near, func(int) time.Time { return time.Now() })
			return outer, nil
		}
	}
}

func (p *path) carry(carriers *sync.WaitGroup, from, to net.Conn, leavesAt func(n int) time.Time) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1<<15)
	carriers.Go(func() {
		defer close(packets)
		for buf := make([]byte, 16<<10); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			packets <- packet{slices.Clone(buf[:n]), leavesAt(n).Add(p.delay())}
		}
	})
	carriers.Go(func() {
		defer to.Close()
		for next := range packets {
			time.Sleep(time.Until(next.due))
			to.Write(next.data)
		}
	})
}

// beatingOwner exchanges heartbeats on link 1 as the mesh does, and sends the bulk data that it is given.
type beatingOwner struct {
	node *testNode

	// Guarded by node.owner.mu.
	nonce, echo      uint64
	toSend, received int
}

func startBeating(t *testing.T, node *testNode) *beatingOwner {
	o := &beatingOwner{node: node}
	node.owner.setHook(o.handle)
	go func() {
		for ; t.Context().Err() == nil; sleep(t.Context(), 100*time.Millisecond, nil) {
			node.owner.Step(replica.Tick{})
		}
	}()
	return o
}

func (o *beatingOwner) handle(in replica.Input) {
	switch in := in.(type) {
	case replica.Tick:
		o.beat(false)
	case replica.LinkUp, replica.Probe:
		o.beat(true)
	case replica.Pull:
		if n := min(o.toSend, in.Max); n > 0 {
			o.toSend -= n
			o.node.transport.Push(bulkSend(1, chunkMessage(1, n)))
		}
	case replica.Received:
		switch msg, _ := replica.DecodeMessage(in.Data); msg := msg.(type) {
		case *replica.OfferChunk:
			o.received += len(msg.Events)
		case *replica.Heartbeat:
			if o.echo = msg.Nonce; msg.Ask {
				o.beat(false)
			}
		}
	}
}

func (o *beatingOwner) beat(ask bool) {
	o.nonce++
	o.node.transport.Push(controlSend(1, &replica.Heartbeat{Nonce: o.nonce, Echo: o.echo, Ask: ask, Role: replica.Standby}))
}

// linkedPair is n0 and n1 with a link over a path.
type linkedPair struct {
	path
	t                *testing.T
	sender, receiver *beatingOwner
}

func newLinkedPair(t *testing.T, roundTrip time.Duration, bitRate float64) *linkedPair {
	t.Helper()
	p, network := &linkedPair{t: t}, newMemNetwork()
	p.change(roundTrip, bitRate)
	route := p.route(t)
	p.receiver = startBeating(t, network.startNode(t, 1, 2, withoutDialing))
	p.sender = startBeating(t, network.startNode(t, 0, 2, route))
	time.Sleep(6*roundTrip + time.Second)
	if p.sender.node.transport.linkByID(1) == nil {
		t.Fatalf("no link at a round trip of %v:\n%s", roundTrip, p.sender.node.log)
	}
	return p
}

// send sends n bytes on the bulk lane, and returns how long they took to arrive.
func (p *linkedPair) send(n int) time.Duration {
	p.t.Helper()
	began := time.Now()
	p.sender.node.owner.mu.Lock()
	p.sender.toSend = n
	p.sender.node.owner.mu.Unlock()
	p.sender.node.transport.Push(replica.Wake{Link: 1})
	for n > 0 {
		time.Sleep(10 * time.Millisecond)
		if time.Since(began) > time.Minute {
			p.t.Fatalf("%d bytes have not arrived", n)
		}
		p.receiver.node.owner.mu.Lock()
		n -= p.receiver.received
		p.receiver.received = 0
		p.receiver.node.owner.mu.Unlock()
	}
	return time.Since(began)
}
