package conformance

import (
	"bytes"
	"fmt"
	"net"
	"time"

	"holdfast/wire"
)

// conn is one connection of the client to a node.
type conn struct {
	// Static.
	node    *node
	number  int // the first to the node is 1
	nc      *net.TCPConn
	dialled time.Time

	// Guarded by node.net.mu.
	hello    *request // nil: none has come
	ended    bool     // by either side
	frozen   bool     // half-open: what arrives is read and never answered
	mute     bool     // pings are not answered
	pings    []time.Time
	answered time.Time // arrival of the latest request that was answered
}

// request is a request with where and when it came.
type request struct {
	wire.Request
	conn *conn
	at   time.Time // read by the node then; it was sent no later
}

func (c *conn) String() string { return fmt.Sprintf("%s/%d", c.node.name, c.number) }

func (r *request) String() string { return fmt.Sprintf("%v at %v", r.Request, r.conn) }

// read serves the connection until it ends.
func (c *conn) read() {
	defer c.gone()
	in := make([]byte, 0, 4*wire.MaxFrameBytes)
	for {
		k, err := c.nc.Read(in[len(in):cap(in)])
		at := time.Now()
		in = in[:len(in)+k]
		used := 0
		for {
			r := &request{conn: c, at: at}
			n, decodeErr := r.Decode(in[used:])
			if decodeErr != nil {
				c.node.net.record.add("%v > broken frame: %v", c, decodeErr)
				return
			}
			if n == 0 {
				break
			}
			used += n
			r.Key, r.Auth = bytes.Clone(r.Key), bytes.Clone(r.Auth)
			r.Owner, r.Software = bytes.Clone(r.Owner), bytes.Clone(r.Software)
			c.arrived(r)
		}
		in = in[:copy(in, in[used:])]
		if err != nil {
			return
		}
	}
}

// gone notes that the connection has ended.
func (c *conn) gone() {
	c.nc.Close()
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	if !c.ended {
		c.ended = true
		w.record.add("%v ended by the client", c)
	}
	w.changedLocked()
}

// arrived answers r or leaves it to the script.
func (c *conn) arrived(r *request) {
	w := c.node.net
	w.mu.Lock()
	w.record.add("%v > %v", c, r.Request)
	defer w.mu.Unlock()
	defer w.changedLocked()
	switch {
	case r.Op == wire.OpPing:
		c.pings = append(c.pings, r.at)
		if !c.frozen && !c.mute {
			c.replyLocked(r, &wire.Reply{Status: wire.StatusPong})
		}
	case c.frozen || c.node.greeting == ignores:
	case r.Op == wire.OpHello && c.node.greeting == denies:
		c.denyLocked(r)
	case r.Op == wire.OpHello:
		c.hello = r
		c.welcomeLocked(r)
	default:
		if standing := c.node.standing; standing != nil {
			if answer := standing(r); answer != nil {
				c.replyLocked(r, answer)
				return
			}
		}
		w.inbox = append(w.inbox, r)
	}
}

// Bounds that the welcome states.
const (
	defaultLeaseMS = 30_000
	maxLeaseMS     = 86_400_000
)

func (c *conn) welcomeLocked(r *request) {
	n := c.node
	c.replyLocked(r, &wire.Reply{
		Status: wire.StatusWelcome, Version: wire.Version, Role: n.role, Node: []byte(n.name),
		Addr: []byte(n.active), ActiveNode: []byte(n.activeNode), MaxKey: wire.MaxKeyBytes,
		DefaultLeaseMS: defaultLeaseMS, MaxLeaseMS: maxLeaseMS, Software: []byte("holdfast-conformance"),
		Features: n.features, GraceMS: uint32(n.grace.Milliseconds()),
	})
}

// denyLocked refuses the client as a server with another token does: the
// answer arrives before the end.
func (c *conn) denyLocked(r *request) {
	a := refusal(wire.CodeUnauthenticated, "the auth token is wrong")
	c.replyLocked(r, &a)
	c.nc.CloseWrite()
}

// reply answers r with a; op, id and key are those of r.
func (r *request) reply(a wire.Reply) {
	w := r.conn.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	r.conn.replyLocked(r, &a)
}

func (c *conn) replyLocked(r *request, a *wire.Reply) {
	if c.ended {
		return
	}
	if r.at.After(c.answered) {
		c.answered = r.at
	}
	c.writeLocked(encode(r, a))
	c.node.net.record.add("%v < %v", c, *a)
}

// encode makes the frame of an answer to r.
func encode(r *request, a *wire.Reply) []byte {
	a.Op, a.ID, a.Key = r.Op, r.ID, r.Key
	return wire.AppendReply(nil, a)
}

// push says something unasked.
func (c *conn) push(p wire.Reply) {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	w.record.add("%v < %v", c, p)
	c.writeLocked(wire.AppendReply(nil, &p))
}

// writeRaw sends bytes that need not be whole frames.
func (c *conn) writeRaw(b []byte) {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	w.record.add("%v < %d bytes: %x", c, len(b), b)
	c.writeLocked(b)
}

// writeTime is far more than a frame needs to fit into an empty socket.
const writeTime = time.Second

// writeLocked may fail where the client has just ended the connection, which
// its reader notes.
func (c *conn) writeLocked(b []byte) {
	c.nc.SetWriteDeadline(time.Now().Add(writeTime))
	c.nc.Write(b)
}

// cut resets the connection: nothing that was not read by then is delivered.
func (c *conn) cut() {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	c.cutLocked()
}

func (c *conn) cutLocked() {
	if c.ended {
		return
	}
	c.ended = true
	c.node.net.record.add("%v is cut", c)
	c.nc.SetLinger(0)
	c.nc.Close()
}

// halfClose ends the connection in the orderly way: the client reads all that was
// sent, and then the end.
func (c *conn) halfClose() {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	c.frozen = true
	w.record.add("%v is closed", c)
	c.nc.CloseWrite()
}

// freeze leaves the connection half-open: it stands, and nobody answers.
func (c *conn) freeze() {
	w := c.node.net
	w.mu.Lock()
	defer w.mu.Unlock()
	c.frozen = true
	w.record.add("%v falls silent", c)
}

// silence stops the answers to pings.
func (c *conn) silence() {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	c.mute = true
}

// lastAnswered is when the latest request that was answered had come.
func (c *conn) lastAnswered() time.Time {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return c.answered
}

// pingTimes returns when pings came.
func (c *conn) pingTimes() []time.Time {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return append([]time.Time(nil), c.pings...)
}

// over says whether the connection has ended.
func (c *conn) over() bool {
	c.node.net.mu.Lock()
	defer c.node.net.mu.Unlock()
	return c.ended
}
