package redisproxy

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/internal/base/socket"
)

const (
	// ioTimeout limits authentication, the rest of a command that has begun, and the write of a
	// reply. A connection may be idle for ever, as those of a pool are.
	ioTimeout = 10 * time.Second
	// lingerTime is how long input is discarded after a last reply. Closing with unread input would
	// reset the connection, and the client might never see the reply.
	lingerTime = time.Second
)

// conn is one client's connection. Its reader starts a goroutine for each command, and whichever of
// them completes the next reply writes it.
type conn struct {
	// Immutable.
	proxy        *Proxy
	nc           net.Conn
	id           int64
	room         chan struct{} // capacity 1: commands have been answered
	toIdleWorker chan *request // closed when the reader stops

	// Owned by the reader.
	in           input
	r            *bufio.Reader
	authDeadline time.Time // zero once the client is authenticated
	protocol     int64
	db           int64
	name         string
	inMulti      bool // between MULTI and EXEC or DISCARD
	closing      bool // the current command is the last

	// Owned by the goroutine that is writing.
	wroteAt time.Time

	requests      sync.WaitGroup // and the declines that they leave behind
	inputEnded    atomic.Bool    // the reader has stopped
	hasIdleWorker atomic.Bool
	broken        atomic.Bool // nothing more can be written

	mu         sync.Mutex // guards the fields below
	unanswered []*request // in the order of arrival
	writing    bool
	servedAt   time.Time // of the last successful reply to a command with keys
	readUntil  time.Time // zero = for ever
}

func newConn(p *Proxy, nc net.Conn, id int64) *conn {
	c := &conn{proxy: p, nc: socket.Wrap(nc, nc), id: id, room: make(chan struct{}, 1), toIdleWorker: make(chan *request), protocol: 2}
	c.in.nc = c.nc
	c.in.raw = socket.RawConn(nc)
	c.in.reads = &p.reads
	c.r = bufio.NewReaderSize(&c.in, resp.MaxLineBytes)
	if p.cfg.Password != "" {
		c.authDeadline = time.Now().Add(ioTimeout)
	}
	return c
}

// serve reads commands until the input or ctx ends, and returns once they have been answered.
func (c *conn) serve(ctx context.Context) {
	defer c.nc.Close()
	defer context.AfterFunc(ctx, func() { c.stopReadingIn(0) })()
	for !c.closing && c.readRequest(ctx) {
	}
	c.inputEnded.Store(true)
	close(c.toIdleWorker)
	c.requests.Wait()
	if half, ok := c.nc.(interface{ CloseWrite() error }); ok && (c.closing || c.in.hasBacklog.Load()) && half.CloseWrite() == nil {
		c.nc.SetReadDeadline(time.Now().Add(lingerTime))
		io.Copy(io.Discard, c.nc)
	}
}

// readRequest reads the next command and starts it. It reports whether there may be more.
func (c *conn) readRequest(ctx context.Context) bool {
	c.setReadDeadline(c.authDeadline)
	if _, err := c.r.Peek(1); err != nil {
		return false
	}
	reserved := c.waitForRoom()
	if c.authDeadline.IsZero() {
		c.setReadDeadline(time.Now().Add(ioTimeout))
	}
	args, err := resp.ReadCommand(c.r)
	malformed, isMalformed := err.(resp.Error)
	var r *request
	switch {
	case isMalformed:
		r, c.closing = &request{reply: malformed}, true
	case err == nil && ctx.Err() == nil && len(args) > 0 && !isHTTP(args[0]):
		r = c.newRequest(args)
	default:
		c.proxy.memory.release(reserved)
		return err == nil && len(args) == 0
	}
	r.reserved = min(reserved, cost(args, r.isScript))
	c.proxy.memory.release(reserved - r.reserved)
	c.start(r)
	return true
}

// isHTTP recognizes a request that a web page can make a browser send here.
func isHTTP(name string) bool {
	return strings.EqualFold(name, "post") || strings.EqualFold(name, "host:")
}

// waitForRoom waits until another command may be read, and returns the memory reserved for it.
func (c *conn) waitForRoom() (reserved int64) {
	for {
		c.mu.Lock()
		n := len(c.unanswered)
		c.mu.Unlock()
		if n == 0 {
			return 0
		} else if n < maxUnanswered && c.proxy.memory.take(maxCost) {
			return maxCost
		}
		c.in.stall()
		<-c.room
	}
}

// start queues r for its keys and for its reply, and runs it in the background.
func (c *conn) start(r *request) {
	r.conn = c
	r.protocol = c.protocol
	r.finished = make(chan struct{})
	if r.op != nil {
		r.turn = c.proxy.order.enqueue(r)
	}
	c.mu.Lock()
	c.unanswered = append(c.unanswered, r)
	c.mu.Unlock()
	select {
	case c.toIdleWorker <- r:
	default:
		c.requests.Go(func() { c.work(r) })
	}
}

// work runs r. One such goroutine stays for the next request, which saves growing a new stack.
func (c *conn) work(r *request) {
	for r != nil {
		r.run()
		if c.hasIdleWorker.Swap(true) {
			return
		}
		r = <-c.toIdleWorker
		c.hasIdleWorker.Store(false)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// setReadDeadline sets the socket's read deadline to t (zero = none), or to readUntil if that is earlier.
func (c *conn) setReadDeadline(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.readUntil.IsZero() && (t.IsZero() || c.readUntil.Before(t)) {
		t = c.readUntil
	}
	c.nc.SetReadDeadline(t)
}

// stopReadingIn makes all reads fail after d at the latest.
func (c *conn) stopReadingIn(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := time.Now().Add(d); c.readUntil.IsZero() || t.Before(c.readUntil) {
		c.readUntil = t
		c.nc.SetReadDeadline(t)
	}
}
