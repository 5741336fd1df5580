package harness

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"holdfast/wire"
)

// ReadReply reads one frame. The reply owns its slices. After a timeout, the call can be repeated.
func ReadReply(in *bufio.Reader) (r wire.Reply, err error) {
	for want := 1; ; want = in.Buffered() + 1 {
		if _, err := in.Peek(want); err != nil {
			return r, err
		}
		buffered, _ := in.Peek(in.Buffered())
		size, err := r.Decode(buffered)
		if err != nil {
			return r, err
		}
		if size > 0 {
			frame := make([]byte, size)
			in.Read(frame)
			_, err = r.Decode(frame)
			return r, err
		}
	}
}

// NewReader returns a reader for ReadReply, with room for the longest frame.
func NewReader(nc net.Conn) *bufio.Reader { return bufio.NewReaderSize(nc, 4+wire.MaxFrameBytes) }

// Conn is a synchronous native-protocol client without retries or goroutines. An error fails the
// test.
type Conn struct {
	Net    net.Conn
	Reader *bufio.Reader // reads from Net

	t      testing.TB
	lastID uint32
}

// Dial connects and completes the hello handshake. auth is the auth token, or "".
func Dial(t testing.TB, addr, auth string) *Conn {
	t.Helper()
	c := DialRaw(t, addr)
	hello := wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(t.Name()), Auth: []byte(auth)}
	if r := c.Do(hello); r.Op != wire.OpHello || r.Status != wire.StatusWelcome {
		t.Fatalf("the response to the hello is %+v", r)
	}
	return c
}

// DialRaw connects without sending anything. The connection is closed when the test ends.
func DialRaw(t testing.TB, addr string) *Conn {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, Timeout)
	if err != nil {
		t.Fatal(err)
	}
	return NewConn(t, nc)
}

// NewConn is like DialRaw for an established connection, such as one with TLS.
func NewConn(t testing.TB, nc net.Conn) *Conn {
	t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(Timeout))
	return &Conn{Net: nc, Reader: NewReader(nc), t: t}
}

// Write sends raw bytes.
func (c *Conn) Write(b []byte) {
	c.t.Helper()
	c.Net.SetWriteDeadline(time.Now().Add(Timeout))
	if _, err := c.Net.Write(b); err != nil {
		c.t.Fatalf("write: %v", err)
	}
}

// Send gives r the next request ID, sends it, and returns the ID.
func (c *Conn) Send(r wire.Request) uint32 {
	c.t.Helper()
	c.lastID++
	r.ID = c.lastID
	c.Write(wire.AppendRequest(nil, &r))
	return r.ID
}

// Read returns the next response or push.
func (c *Conn) Read() wire.Reply {
	c.t.Helper()
	c.Net.SetReadDeadline(time.Now().Add(Timeout))
	r, err := ReadReply(c.Reader)
	if err != nil {
		c.t.Fatalf("read a reply: %v", err)
	}
	return r
}

// ReadResponse returns the next reply that is not a push.
func (c *Conn) ReadResponse() wire.Reply {
	c.t.Helper()
	for {
		if r := c.Read(); r.Status != wire.StatusPush {
			return r
		}
	}
}

// Do sends r and returns the next frame, whatever it is.
func (c *Conn) Do(r wire.Request) wire.Reply {
	c.t.Helper()
	c.Send(r)
	return c.Read()
}

// RoundTrip sends r and returns its response, which must be the next one to arrive.
func (c *Conn) RoundTrip(r wire.Request) wire.Reply {
	c.t.Helper()
	id := c.Send(r)
	got := c.ReadResponse()
	if got.ID != id || got.Op != r.Op {
		c.t.Fatalf("got %c %c for request %d (%s), want the response to %c %d", got.Op, got.Status, got.ID, got.Message, r.Op, id)
	}
	return got
}

// Ping returns once the server has processed all earlier requests of this connection.
func (c *Conn) Ping() {
	c.t.Helper()
	c.RoundTrip(wire.Request{Op: wire.OpPing})
}

// MustAcquire acquires a key that must be free, and returns the fencing token.
func (c *Conn) MustAcquire(key string, lease time.Duration) uint64 {
	c.t.Helper()
	r := c.RoundTrip(Try(key, lease))
	if r.Status != wire.StatusGranted {
		c.t.Fatalf("the response to the acquire of %q is %c %s", key, r.Status, r.Message)
	}
	return r.Token
}

// MustBeRefused sends a request that must fail, and returns the error message.
func (c *Conn) MustBeRefused(r wire.Request) string {
	c.t.Helper()
	got := c.Do(r)
	if got.Status != wire.StatusError {
		c.t.Fatalf("the response is %+v, want an error", got)
	}
	return string(got.Message)
}

// ExpectSilence fails the test if anything arrives within d, or the connection ends.
func (c *Conn) ExpectSilence(d time.Duration) {
	c.t.Helper()
	c.Net.SetReadDeadline(time.Now().Add(d))
	if r, err := ReadReply(c.Reader); !errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("got %c %c %q (error %v), want silence", r.Op, r.Status, r.Key, err)
	}
}

// AwaitClose discards input, and reports whether the server closes the connection before the read
// deadline.
func (c *Conn) AwaitClose() bool {
	_, err := io.Copy(io.Discard, c.Reader)
	return err == nil || errors.Is(err, syscall.ECONNRESET)
}

// Reset closes the connection so that the server receives a TCP reset.
func (c *Conn) Reset() {
	c.Net.(*net.TCPConn).SetLinger(0)
	c.Net.Close()
}
