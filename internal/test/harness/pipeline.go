package harness

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/wire"
)

// Pipeline is a native-protocol client for tests with faults. Unlike Conn, it returns its errors
// and is safe for concurrent use. It sends only what the test tells it to.
type Pipeline struct {
	Welcome wire.Reply

	netConn       net.Conn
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

// NewPipeline starts to read from nc. The caller sends the hello, and must call Close.
func NewPipeline(nc net.Conn, handle func(wire.Reply)) *Pipeline {
	c := &Pipeline{netConn: nc, onUnsolicited: handle, closed: make(chan struct{}), pending: map[uint32]pendingRequest{}, lastHeardAt: time.Now()}
	go c.readLoop()
	return c
}

// Hello completes the handshake and sets Welcome.
func (c *Pipeline) Hello(ctx context.Context) (err error) {
	c.Welcome, err = c.RoundTrip(ctx, wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte("raw")})
	if err == nil && c.Welcome.Status != wire.StatusWelcome {
		err = fmt.Errorf("the response of %s to the hello is %c: %s", c.netConn.RemoteAddr(), c.Welcome.Status, c.Welcome.Message)
	}
	return err
}

// Closed is closed when the connection has ended and all its replies are delivered.
func (c *Pipeline) Closed() <-chan struct{} { return c.closed }

// LastID returns the ID of the latest request.
func (c *Pipeline) LastID() uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastID
}

func (c *Pipeline) readLoop() {
	defer close(c.closed)
	for in := NewReader(c.netConn); ; {
		r, err := ReadReply(in)
		if err != nil {
			return
		}
		c.dispatchReply(r)
	}
}

func (c *Pipeline) dispatchReply(r wire.Reply) {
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

// Send sends a request and returns the channel that will receive its response.
func (c *Pipeline) Send(r wire.Request) (<-chan wire.Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sendLocked(r, pendingRequest{})
}

// SendAcquire sends an acquire, and calls onQueued once its queue position is confirmed. The protocol
// has no reply for that, so a probe follows the acquire: a release with a token that nobody holds.
// Its "not the holder" is sent only when all earlier changes are as durable as a grant would be. A
// ping would not do, because a pong waits for neither replication nor fsync.
func (c *Pipeline) SendAcquire(r wire.Request, onQueued func()) (<-chan wire.Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	response, err := c.sendLocked(r, pendingRequest{})
	if err == nil {
		_, err = c.sendLocked(Release(string(r.Key), 1), pendingRequest{acquireID: c.lastID, onQueued: onQueued})
	}
	return response, err
}

func (c *Pipeline) sendLocked(r wire.Request, w pendingRequest) (<-chan wire.Reply, error) {
	w.response = make(chan wire.Reply, 1)
	c.lastID++
	r.ID = c.lastID
	c.pending[r.ID] = w
	return w.response, c.writeLocked(wire.AppendRequest(nil, &r))
}

// Write sends raw bytes.
func (c *Pipeline) Write(b []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writeLocked(b)
}

func (c *Pipeline) writeLocked(b []byte) error {
	c.netConn.SetWriteDeadline(time.Now().Add(Timeout))
	_, err := c.netConn.Write(b)
	return err
}

// RoundTrip sends a request and waits for its response. After an error the outcome is unknown.
func (c *Pipeline) RoundTrip(ctx context.Context, r wire.Request) (wire.Reply, error) {
	response, err := c.Send(r)
	if err != nil {
		return wire.Reply{}, err
	}
	return c.Await(ctx, response)
}

// Await waits for the response on a channel that Send has returned.
func (c *Pipeline) Await(ctx context.Context, response <-chan wire.Reply) (wire.Reply, error) {
	select {
	case r := <-response:
		return r, nil
	case <-ctx.Done():
		return wire.Reply{}, context.Cause(ctx)
	case <-c.closed:
	}
	select { // the response may have arrived just before the close
	case r := <-response:
		return r, nil
	default:
		return wire.Reply{}, net.ErrClosed
	}
}

// Close closes the connection and waits for its reader.
func (c *Pipeline) Close() {
	c.netConn.Close()
	<-c.closed
}

// KeepAlive pings the node until the connection ends, and closes the connection after three
// intervals of silence.
func (c *Pipeline) KeepAlive(every time.Duration) {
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
		if _, err := c.Send(wire.Request{Op: wire.OpPing}); err != nil {
			c.netConn.Close()
			return
		}
	}
}
