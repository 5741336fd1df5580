package belief

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// lane is one direction of a connection. Like TCP it delays, and keeps the order.
type lane struct {
	w        *world
	from, to int
	stalled  time.Time // nothing is delivered before
	queue    []func()
}

func (l *lane) sendLocked(deliver func()) {
	if l.queue = append(l.queue, deliver); len(l.queue) == 1 {
		time.AfterFunc(1+l.w.net.upTo(3*ms), l.run)
	}
}

func (l *lane) run() {
	w := l.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(l.queue) > 0 {
		if wait := max(time.Until(l.stalled), time.Until(w.cut[l.from][l.to])); wait > 0 && w.now() < calmAt {
			time.AfterFunc(w.untilCalm(wait+w.net.upTo(wait/2)), l.run) // retransmission backs off
			return
		}
		deliver := l.queue[0]
		w.mu.Unlock()
		deliver()
		w.mu.Lock()
		l.queue = l.queue[1:]
	}
}

// conn is one end of a client's connection, guarded by world.mu.
type conn struct {
	out         lane
	peer        *conn
	tap         func(frames []byte) []byte // sees what is written, and may change it
	in          []byte
	eof, closed bool
	deadline    time.Time
	changed     chan struct{}
}

func (c *conn) change(f func()) error {
	c.out.w.locked(func() {
		f()
		close(c.changed)
		c.changed = make(chan struct{})
	})
	return nil
}

func (c *conn) Read(p []byte) (n int, err error) {
	for {
		var changed chan struct{}
		var late <-chan time.Time
		c.out.w.locked(func() {
			switch changed = c.changed; {
			case c.closed:
				err = net.ErrClosed
			case !c.deadline.IsZero() && time.Until(c.deadline) <= 0:
				err = os.ErrDeadlineExceeded
			case len(c.in) > 0:
				n = copy(p, c.in)
				c.in = c.in[n:]
			case c.eof:
				err = io.EOF
			case !c.deadline.IsZero():
				late = time.After(time.Until(c.deadline))
			}
		})
		if n > 0 || err != nil {
			return n, err
		}
		select {
		case <-changed:
		case <-late:
		}
	}
}

func (c *conn) Write(p []byte) (int, error) {
	w, data := c.out.w, slices.Clone(p)
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	if c.tap != nil {
		data = c.tap(data)
	}
	if w.loss > 0 && w.net.n(int64(w.loss)) == 0 { // packet loss on this connection alone
		c.out.stalled = time.Now().Add(w.net.upTo(5 * sec))
	}
	c.out.sendLocked(func() { c.peer.change(func() { c.peer.in = append(c.peer.in, data...) }) })
	return len(p), nil
}

func (c *conn) Close() error {
	return c.change(func() {
		if !c.closed {
			c.closed = true
			c.out.sendLocked(func() { c.peer.change(func() { c.peer.eof = true }) })
		}
	})
}

var loopback = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}

func (c *conn) LocalAddr() net.Addr               { return loopback }
func (c *conn) RemoteAddr() net.Addr              { return loopback }
func (c *conn) SetDeadline(t time.Time) error     { return c.SetReadDeadline(t) }
func (c *conn) SetReadDeadline(t time.Time) error { return c.change(func() { c.deadline = t }) }
func (c *conn) SetWriteDeadline(time.Time) error  { return nil }

type listener struct {
	ctx   context.Context
	conns chan net.Conn
}

func (l listener) Close() error   { return nil }
func (l listener) Addr() net.Addr { return loopback }

func (l listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// dialer connects client from to "nI:80" for HTTP, and to any other port of nI for the
// native protocol.
func (w *world) dialer(from int) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		sleep(ctx, ms)
		to := int(addr[1] - '0')
		w.mu.Lock()
		defer w.mu.Unlock()
		p := w.procs[to]
		if p == nil {
			return nil, syscall.ECONNREFUSED
		}
		near := &conn{out: lane{w: w, from: from, to: to}, changed: make(chan struct{})}
		near.peer = &conn{out: lane{w: w, from: to, to: from}, changed: make(chan struct{}), peer: near}
		w.conns = append(slices.DeleteFunc(w.conns, func(c *conn) bool { return c.closed && c.peer.closed }), near)
		if strings.HasSuffix(addr, ":80") {
			p.http.conns <- near.peer
		} else {
			w.tap(near)
			p.native.conns <- near.peer
		}
		return near, nil
	}
}
