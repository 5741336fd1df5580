package redisproxy

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

// buffer is one direction of a fakeTCP, without a limit.
type buffer struct {
	mu                       sync.Mutex
	data                     bytes.Buffer
	eof, readerLeft, isReset bool
	deadline                 time.Time
	changed                  chan struct{}
}

func newBuffer() *buffer { return &buffer{changed: make(chan struct{}, 1)} }

func (b *buffer) update(f func()) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	signal(b.changed)
	return nil
}

// fakeTCP is a connection for virtual time. As with TCP, the first write after the other end has closed
// succeeds, and later ones fail.
type fakeTCP struct {
	net.Conn
	in, out *buffer
}

func (c *fakeTCP) Read(p []byte) (int, error) {
	for b := c.in; ; {
		b.mu.Lock()
		deadline, eof := b.deadline, b.eof
		if !deadline.IsZero() && time.Until(deadline) <= 0 {
			b.mu.Unlock()
			return 0, os.ErrDeadlineExceeded
		}
		n, _ := b.data.Read(p)
		b.mu.Unlock()
		if n > 0 {
			return n, nil
		} else if eof {
			return 0, io.EOF
		}
		var late <-chan time.Time
		if !deadline.IsZero() {
			late = time.After(time.Until(deadline))
		}
		select {
		case <-b.changed:
		case <-late:
		}
	}
}

func (c *fakeTCP) Write(p []byte) (n int, err error) {
	c.out.update(func() {
		if c.out.isReset || c.out.eof {
			err = syscall.EPIPE
			return
		}
		c.out.isReset = c.out.readerLeft
		n, _ = c.out.data.Write(p)
	})
	return n, err
}

func (c *fakeTCP) CloseWrite() error { return c.out.update(func() { c.out.eof = true }) }

func (c *fakeTCP) Close() error {
	c.in.update(func() { c.in.readerLeft = true })
	return c.CloseWrite()
}

func (c *fakeTCP) SetReadDeadline(t time.Time) error {
	return c.in.update(func() { c.in.deadline = t })
}
func (c *fakeTCP) SetWriteDeadline(time.Time) error { return nil }

// link is the network between a proxy and its cluster. Unlike Server.SetDelay, its latency does not
// limit the throughput.
type link struct {
	latency atomic.Int64 // of responses, in nanoseconds
	losing  atomic.Bool  // requests are dropped
	stall   atomic.Int64 // of the next request, in nanoseconds
}

func (l *link) dialer(s *holdfasttest.Server) client.Option {
	return client.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := s.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		c := &linkConn{nc, l, fakeTCP{in: newBuffer()}}
		go c.receive()
		return c, nil
	})
}

type linkConn struct {
	net.Conn
	link    *link
	arrived fakeTCP
}

func (c *linkConn) receive() {
	sender, previous := fakeTCP{out: c.arrived.in}, make(chan struct{})
	defer sender.CloseWrite()
	close(previous)
	for buf := make([]byte, 64<<10); ; {
		n, err := c.Conn.Read(buf)
		if err != nil {
			return
		}
		data, before, done := bytes.Clone(buf[:n]), previous, make(chan struct{})
		previous = done
		time.AfterFunc(time.Duration(c.link.latency.Load()), func() {
			<-before
			sender.Write(data)
			close(done)
		})
	}
}

func (c *linkConn) Read(p []byte) (int, error)        { return c.arrived.Read(p) }
func (c *linkConn) SetReadDeadline(t time.Time) error { return c.arrived.SetReadDeadline(t) }

func (c *linkConn) Write(p []byte) (int, error) {
	if c.link.losing.Load() {
		return len(p), nil
	}
	time.Sleep(time.Duration(c.link.stall.Swap(0)))
	return c.Conn.Write(p)
}

// socketPair returns the two ends of a real connection.
func socketPair(t *testing.T) (near, far net.Conn) {
	ln, err := Config{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	near = dial(t, ln.Addr().String()).Conn
	if far, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	return near, far
}
