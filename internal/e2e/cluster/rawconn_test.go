//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"holdfast/wire"
)

// rawConn is a native-protocol connection that sends only what the test tells it to. It is safe for
// concurrent use: requests are pipelined.
type rawConn struct {
	netConn       net.Conn
	welcome       wire.Reply
	onUnsolicited func(wire.Reply) // receives replies that match no pending request; may be nil
	closed        chan struct{}    // closed when the read loop exits

	mu          sync.Mutex // guards the fields below
	lastID      uint32
	pending     map[uint32]pendingRequest // by request ID
	lastHeardAt time.Time
}

// pendingRequest is a request that awaits its response.
type pendingRequest struct {
	response  chan wire.Reply
	acquireID uint32 // for a probe: the ID of the acquire sent just before it
	onQueued  func() // called if the probe confirms that acquire's queue position
}

// openConn connects and completes the hello handshake within limit. The limit is needed because a
// paused process accepts connections but never responds.
func (s *testCluster) openConn(addr string, limit time.Duration, handle func(wire.Reply)) (*rawConn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	nc, err := s.dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := newRawConn(nc, handle)
	hello, err := c.roundTrip(ctx, wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte("raw")})
	if err == nil && hello.Status != wire.StatusWelcome {
		err = fmt.Errorf("hello to %s was answered %c: %s", addr, hello.Status, hello.Message)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	c.welcome = hello
	return c, nil
}

func newRawConn(nc net.Conn, handle func(wire.Reply)) *rawConn {
	c := &rawConn{netConn: nc, onUnsolicited: handle, closed: make(chan struct{}), pending: map[uint32]pendingRequest{}, lastHeardAt: time.Now()}
	go c.readLoop()
	return c
}

// mustDial opens a connection to the node, or fails the test.
func (n *node) mustDial() *rawConn {
	n.t.Helper()
	c, err := n.cluster.openConn(n.nativeAddr(), testTimeout, nil)
	if err != nil {
		n.t.Fatalf("connect to %s: %v", n.name, err)
	}
	n.t.Cleanup(c.close)
	return c
}

func (c *rawConn) readLoop() {
	defer close(c.closed)
	var in []byte
	buf := make([]byte, 64<<10)
	for {
		n, err := c.netConn.Read(buf)
		in = append(in, buf[:n]...)
		used := 0
		for {
			var r wire.Reply
			size, bad := r.Decode(in[used:])
			if bad != nil {
				return
			}
			if size == 0 {
				break
			}
			used += size
			c.dispatchReply(cloneReply(r))
		}
		in = in[:copy(in, in[used:])]
		if err != nil {
			return
		}
	}
}

// cloneReply copies the slices of r, which point into the read buffer.
func cloneReply(r wire.Reply) wire.Reply {
	for _, b := range []*[]byte{&r.Key, &r.Message, &r.Addr, &r.Node, &r.Software, &r.ActiveNode, &r.HTTP, &r.Nodes, &r.Holders} {
		*b = slices.Clone(*b)
	}
	return r
}

func (c *rawConn) dispatchReply(r wire.Reply) {
	c.mu.Lock()
	c.lastHeardAt = time.Now()
	w, found := c.pending[r.ID]
	delete(c.pending, r.ID)
	_, acquirePending := c.pending[w.acquireID]
	c.mu.Unlock()
	if acquirePending && r.Status == wire.StatusNone {
		w.onQueued()
	}
	switch {
	case found:
		w.response <- r
	case c.onUnsolicited != nil:
		c.onUnsolicited(r)
	}
}

// send sends a request and returns the channel that will receive its response.
func (c *rawConn) send(r wire.Request) (<-chan wire.Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sendLocked(r, pendingRequest{})
}

// sendAcquire sends an acquire, and calls onQueued once its queue position is confirmed. The protocol
// has no reply for that, so a probe follows the acquire: a release with a token that nobody holds.
// Its "not the holder" is sent only when all earlier changes are as durable as a grant would be. A
// ping would not do, because a pong waits for neither replication nor fsync.
func (c *rawConn) sendAcquire(r wire.Request, onQueued func()) (<-chan wire.Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer, err := c.sendLocked(r, pendingRequest{})
	if err == nil {
		_, err = c.sendLocked(releaseRequest(string(r.Key), 1), pendingRequest{acquireID: c.lastID, onQueued: onQueued})
	}
	return answer, err
}

func (c *rawConn) sendLocked(r wire.Request, w pendingRequest) (<-chan wire.Reply, error) {
	w.response = make(chan wire.Reply, 1)
	c.lastID++
	r.ID = c.lastID
	c.pending[r.ID] = w
	return w.response, c.writeLocked(wire.AppendRequest(nil, &r))
}

// write sends raw bytes.
func (c *rawConn) write(b []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writeLocked(b)
}

func (c *rawConn) writeLocked(b []byte) error {
	c.netConn.SetWriteDeadline(time.Now().Add(testTimeout))
	_, err := c.netConn.Write(b)
	return err
}

// roundTrip sends a request and waits for its response. After an error the outcome is unknown.
func (c *rawConn) roundTrip(ctx context.Context, r wire.Request) (wire.Reply, error) {
	answer, err := c.send(r)
	if err != nil {
		return wire.Reply{}, err
	}
	return c.awaitResponse(ctx, answer)
}

func (c *rawConn) awaitResponse(ctx context.Context, answer <-chan wire.Reply) (wire.Reply, error) {
	select {
	case r := <-answer:
		return r, nil
	case <-ctx.Done():
		return wire.Reply{}, context.Cause(ctx)
	case <-c.closed:
	}
	select { // the response may have arrived just before the close
	case r := <-answer:
		return r, nil
	default:
		return wire.Reply{}, net.ErrClosed
	}
}

func (c *rawConn) close() {
	c.netConn.Close()
	<-c.closed
}

// keepAlive pings the node until the connection ends, and closes the connection after three
// intervals of silence.
func (c *rawConn) keepAlive(every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-c.closed:
			return
		case <-tick.C:
		}
		c.mu.Lock()
		silent := time.Since(c.lastHeardAt)
		c.mu.Unlock()
		if silent > 3*every {
			c.netConn.Close()
			return
		}
		if _, err := c.send(wire.Request{Op: wire.OpPing}); err != nil {
			c.netConn.Close()
			return
		}
	}
}

// expectStatus sends r on c and fails the test unless the response has the status want.
func (n *node) expectStatus(c *rawConn, r wire.Request, want wire.Status) wire.Reply {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	got, err := c.roundTrip(ctx, r)
	if err != nil || got.Status != want {
		n.t.Fatalf("%s answered %c %q with %c (%s, %v), want %c", n.name, r.Op, r.Key, got.Status, got.Message, err, want)
	}
	return got
}

func acquireRequest(key string, lease time.Duration) wire.Request {
	return wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: uint32(lease.Milliseconds())}
}

func tryRequest(key string, lease time.Duration) wire.Request {
	r := acquireRequest(key, lease)
	r.Flags = wire.FlagTry
	return r
}

func releaseRequest(key string, token uint64) wire.Request {
	return wire.Request{Op: wire.OpRelease, Key: []byte(key), Token: token}
}

func extendRequest(key string, token uint64, lease time.Duration) wire.Request {
	return wire.Request{Op: wire.OpExtend, Key: []byte(key), Token: token, LeaseMS: uint32(lease.Milliseconds())}
}

// acquireMany acquires the given number of locks, on keys that start with prefix.
func (n *node) acquireMany(prefix string, locks int) {
	n.t.Helper()
	c := n.mustDial()
	for i := 0; i < locks; {
		var out []byte
		for end := min(i+acquireBatchSize, locks); i < end; i++ {
			r := tryRequest(fmt.Sprint(prefix, i), longLease)
			r.ID = firstBatchID + uint32(i)
			out = wire.AppendRequest(out, &r)
		}
		if err := c.write(out); err != nil {
			n.t.Fatal(err)
		}
		n.expectStatus(c, wire.Request{Op: wire.OpPing}, wire.StatusPong)
	}
}
