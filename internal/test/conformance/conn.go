package main

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"time"

	"holdfast/wire"
)

// conn is a fake node's end of one client connection.
type conn struct {
	// Immutable.
	node       *node
	number     int // counts the node's connections, from 1
	nc         *net.TCPConn
	acceptedAt time.Time

	// Guarded by node.net.mu.
	hello        *request // nil until the hello arrives
	closed       bool     // closed by either side
	halfOpen     bool     // half-open: requests are read but get no response
	ignorePings  bool     // pings get no response
	pingArrivals []time.Time
	echoes       int       // pings with ECHO
	lastAnswered time.Time // arrival time of the latest request that got a response, except for holders
}

// request is a client request with its connection and arrival time.
type request struct {
	wire.Request
	conn      *conn
	arrivedAt time.Time // when the node read it, which is no earlier than when it was sent
}

func (c *conn) String() string { return fmt.Sprintf("%s/%d", c.node.name, c.number) }

func (r *request) String() string { return fmt.Sprintf("%v at %v", r.Request, r.conn) }

// readLoop handles requests until the connection closes.
func (c *conn) readLoop() {
	defer c.onClosed()
	in := make([]byte, 0, 4*wire.MaxFrameBytes)
	for {
		k, err := c.nc.Read(in[len(in):cap(in)])
		at := time.Now()
		in = in[:len(in)+k]
		used := 0
		for {
			r := &request{conn: c, arrivedAt: at}
			n, decodeErr := r.Decode(in[used:])
			if decodeErr != nil {
				c.node.net.trace.add("%v > broken frame: %v", c, decodeErr)
				return
			}
			if n == 0 {
				break
			}
			used += n
			r.Key, r.Auth = bytes.Clone(r.Key), bytes.Clone(r.Auth)
			r.Owner, r.Software = bytes.Clone(r.Owner), bytes.Clone(r.Software)
			r.Resource, r.Value = bytes.Clone(r.Resource), bytes.Clone(r.Value)
			c.handleRequest(r)
		}
		in = in[:copy(in, in[used:])]
		if err != nil {
			return
		}
	}
}

// onClosed closes the socket, marks the connection as closed and wakes the script.
func (c *conn) onClosed() {
	c.nc.Close()
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	if !c.closed {
		c.closed = true
		w.trace.add("%v ended by the client", c)
	}
	w.notifyLocked()
}

// handleRequest responds to r automatically, or puts it into the inbox for the script.
func (c *conn) handleRequest(r *request) {
	w := c.node.net
	w.mu.Lock()
	w.trace.add("%v > %v", c, r.Request)
	defer w.mu.Unlock()
	defer w.notifyLocked()
	switch {
	case r.Op == wire.OpPing:
		c.pingArrivals = append(c.pingArrivals, r.arrivedAt)
		if r.Flags&wire.FlagEcho != 0 {
			c.echoes++
		}
		if !c.halfOpen && !c.ignorePings {
			c.replyLocked(r, &wire.Reply{Status: wire.StatusPong})
		}
	case c.halfOpen || c.node.acceptMode == acceptAndIgnore:
	case r.Op == wire.OpHello && c.node.acceptMode == acceptAndRejectAuth:
		c.rejectAuthLocked(r)
	case r.Op == wire.OpHello:
		c.hello = r
		c.sendWelcomeLocked(r)
	default:
		if autoReply := c.node.autoReply; autoReply != nil {
			if answer := autoReply(r); answer != nil {
				c.replyLocked(r, answer)
				return
			}
		}
		if isProbe(&r.Request) {
			c.replyLocked(r, c.node.probeReplyLocked())
			return
		}
		w.inbox = append(w.inbox, r)
	}
}

// Lease limits that the welcome announces.
const (
	defaultLeaseMS = 30_000
	maxLeaseMS     = 86_400_000
)

func (c *conn) sendWelcomeLocked(r *request) {
	n := c.node
	c.replyLocked(r, &wire.Reply{
		Status: wire.StatusWelcome, Version: wire.Version, Role: n.role, Node: []byte(n.name),
		Addr: []byte(n.activeAddr), ActiveNode: []byte(n.activeName), MaxKey: wire.MaxKeyBytes,
		DefaultLeaseMS: cmp.Or(uint32(n.defaultLease.Milliseconds()), defaultLeaseMS), MaxLeaseMS: maxLeaseMS, Software: []byte("holdfast-conformance"),
		Features: n.features, GraceMS: uint32(n.reattachGrace.Milliseconds()),
		HTTP: []byte(n.httpField), Cluster: []byte(n.cluster), Peers: []byte(n.peers),
	})
}

// rejectAuthLocked rejects the hello as a server with a different auth token does: it sends the
// error and then closes.
func (c *conn) rejectAuthLocked(r *request) {
	a := errorReply(wire.CodeUnauthenticated, "the auth token is wrong")
	c.replyLocked(r, &a)
	c.nc.CloseWrite()
}

// reply sends a as the response to r, with r's op, ID and key.
func (r *request) reply(a wire.Reply) {
	w := r.conn.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	r.conn.replyLocked(r, &a)
}

func (c *conn) replyLocked(r *request, a *wire.Reply) {
	if c.closed {
		return
	}
	if r.Op != wire.OpHolders && r.arrivedAt.After(c.lastAnswered) {
		c.lastAnswered = r.arrivedAt
	}
	c.writeLocked(encodeReply(r, a))
	c.node.net.trace.add("%v < %v", c, *a)
}

// encodeReply encodes a as the response frame for r.
func encodeReply(r *request, a *wire.Reply) []byte {
	a.Op = r.Op
	a.ID = r.ID
	a.Key = r.Key
	return wire.AppendReply(nil, a)
}

// push sends an unsolicited frame.
func (c *conn) push(p wire.Reply) {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace.add("%v < %v", c, p)
	c.writeLocked(wire.AppendReply(nil, &p))
}

// writeRaw sends bytes that need not be whole frames.
func (c *conn) writeRaw(b []byte) {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace.add("%v < %d bytes: %x", c, len(b), b)
	c.writeLocked(b)
}

// writeTimeout is far longer than a write to an empty socket buffer takes.
const writeTimeout = time.Second

// writeLocked ignores errors: if the client has just closed the connection, readLoop notices that.
func (c *conn) writeLocked(b []byte) {
	c.nc.SetWriteDeadline(time.Now().Add(writeTimeout))
	c.nc.Write(b)
}

// reset closes the connection with a TCP reset, which discards data that the client has not read.
func (c *conn) reset() {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	c.resetLocked()
}

func (c *conn) resetLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.node.net.trace.add("%v is cut", c)
	c.nc.SetLinger(0)
	c.nc.Close()
}

// halfClose closes the sending side: the client reads all that was sent, and then EOF.
func (c *conn) halfClose() {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	c.halfOpen = true
	w.trace.add("%v is closed", c)
	c.nc.CloseWrite()
}

// freeze simulates a half-open connection: it stays open, but nothing gets a response.
func (c *conn) freeze() {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	c.halfOpen = true
	w.trace.add("%v falls silent", c)
}

// stopPongs stops responding to pings.
func (c *conn) stopPongs() {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	c.ignorePings = true
}

// lastAnsweredAt returns the arrival time of the latest request that got a response. A holders
// request does not count, because its response may overtake a grant.
func (c *conn) lastAnsweredAt() time.Time {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return c.lastAnswered
}

// pingTimes returns the arrival times of the pings.
func (c *conn) pingTimes() []time.Time {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return append([]time.Time(nil), c.pingArrivals...)
}

// echoCount returns how many pings had the flag ECHO.
func (c *conn) echoCount() int {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return c.echoes
}

// isClosed reports whether either side has closed the connection.
func (c *conn) isClosed() bool {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return c.closed
}
