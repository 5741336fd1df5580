package native

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/node"
	"holdfast/wire"
)

// These tests need real sockets, for full buffers, resets and half-closes.

// logRecorder is a slog.Handler that collects log lines.
type logRecorder struct {
	slog.Handler
	mu    sync.Mutex
	lines []string
}

func newLogRecorder() *logRecorder {
	r := new(logRecorder)
	r.Handler = slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelDebug})
	return r
}

func (r *logRecorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, string(p))
	return len(p), nil
}

func (r *logRecorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, "")
}

// connectRaw returns a connected rawClient, which reads only on demand.
func (f *fixture) connectRaw() *rawClient {
	f.t.Helper()
	c := newRawClient(f.t, f.dial())
	f.t.Cleanup(func() { c.nc.Close() })
	return c
}

func (c *rawClient) send(t testing.TB, reqs ...wire.Request) {
	for i := range reqs {
		c.out = wire.AppendRequest(c.out, &reqs[i])
	}
	c.flush(t)
}

func resetConn(nc net.Conn) {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	nc.(*net.TCPConn).SetLinger(0)
	nc.Close()
}

// eachConn calls visit for every connection of the server, with the connection's mutex held.
func (f *fixture) eachConn(visit func(c *conn)) {
	f.srv.mu.Lock()
	defer f.srv.mu.Unlock()
	for c := range f.srv.conns {
		c.mu.Lock()
		visit(c)
		c.mu.Unlock()
	}
}

func encodePings(n int) []byte {
	var b []byte
	for range n {
		b = wire.AppendRequest(b, &wire.Request{Op: wire.OpPing, ID: 9})
	}
	return b
}

// fillSocketBuffers sends pings from a client that does not read. About a third of the pongs fill
// the kernel's buffers, and the rest stay in the server's output. To know when all were handled, it
// ends with a release of a key for which the other client waits.
func (f *fixture) fillSocketBuffers(nonReader, other *rawClient) {
	f.t.Helper()
	other.send(f.t, acquireRequest(1001, "handled"), acquireRequest(1002, "handled"))
	token := other.read(f.t).Token
	if _, err := nonReader.nc.Write(encodePings(50_000)); err != nil {
		f.t.Fatal(err)
	}
	nonReader.send(f.t, releaseRequest(1, "handled", token))
	if r := other.read(f.t); r.ID != 1002 || r.Status != wire.StatusGranted {
		f.t.Fatal(r)
	}
	var most int
	f.eachConn(func(c *conn) { most = max(most, c.out.limitedBytes) })
	if most < 200_000 {
		f.t.Fatalf("the output holds %d bytes: the sockets took too many", most)
	}
}

// A client that never reads is disconnected when its output reaches the limit, and other clients
// are unaffected.
func TestNonReadingClientIsDisconnected(t *testing.T) {
	withAndWithoutTLS(t, testNonReadingClientIsDisconnected)
}

func testNonReadingClientIsDisconnected(t *testing.T, security func(*node.Config, *Config)) {
	logged := newLogRecorder()
	const limit = 256 << 10
	f := startFixture(t, smallSendBuffer, security, func(_ *node.Config, c *Config) {
		c.OutputLimit = limit
		c.Logger = slog.New(logged)
	})
	nonReader, other := f.connectRaw(), f.connectRaw()
	go func() {
		for {
			if _, err := nonReader.nc.Write(encodePings(4000)); err != nil {
				return
			}
		}
	}()
	largest := 0
	for i := uint32(1); !strings.Contains(logged.String(), "responses not read"); i++ {
		other.send(t, tryRequest(i, "k"))
		r := other.read(t)
		other.send(t, releaseRequest(i, "k", r.Token))
		if r := other.read(t); r.Status != wire.StatusReleased {
			t.Fatalf("the other client was answered %v", r)
		}
		f.eachConn(func(c *conn) { largest = max(largest, c.out.size) })
	}
	if most := limit + 2*bufferBytes; largest > most {
		t.Errorf("the output held %d bytes, above %d", largest, most)
	}
}

// Grants still in the output when a client is disconnected or goes away are released immediately.
func TestUndeliveredGrantIsWithdrawn(t *testing.T) {
	withAndWithoutTLS(t, testUndeliveredGrantIsWithdrawn)
}

func testUndeliveredGrantIsWithdrawn(t *testing.T, security func(*node.Config, *Config)) {
	for _, end := range []string{"cut", "reset", "half-close"} {
		t.Run(end, func(t *testing.T) {
			f := startFixture(t, smallSendBuffer, security, func(n *node.Config, c *Config) {
				n.Table.ReattachGrace = time.Hour
				c.FlushTimeout = 10 * time.Millisecond
			})
			nonReader, other := f.connectRaw(), f.connectRaw()
			// The non-reading client waits for a key while its socket is full of unread replies.
			other.send(t, acquireRequest(1, "k"))
			token := other.read(t).Token
			forLong := acquireRequest(1, "k")
			forLong.LeaseMS = 3_600_000
			forLong.Flags = wire.FlagBound
			nonReader.send(t, forLong)
			f.fillSocketBuffers(nonReader, other)
			patient := acquireRequest(3, "k")
			patient.WaitMS = 20_000 // shorter than the lease of the grant that must be released
			other.send(t, releaseRequest(2, "k", token), patient, wire.Request{Op: wire.OpPing, ID: 4})
			if r := other.read(t); r.Status != wire.StatusReleased {
				t.Fatal(r)
			}
			if r := other.read(t); r.Op != wire.OpPing {
				t.Fatalf("the deaf client's grant was not made: %v", r)
			}
			switch end {
			case "cut":
				go func() {
					for {
						if _, err := nonReader.nc.Write(encodePings(4000)); err != nil {
							return
						}
					}
				}()
			case "reset":
				resetConn(nonReader.nc)
			case "half-close":
				nonReader.nc.(interface{ CloseWrite() error }).CloseWrite()
			}
			if r := other.read(t); r.Status != wire.StatusGranted || r.Token <= token {
				t.Errorf("after the %s: %v", end, r)
			}
		})
	}
}

// A thousand waiters whose connections are reset leave the queue.
func TestResetWaitersLeave(t *testing.T) {
	f := startFixture(t, loopback)
	holder := f.connectWithHello("holder")
	holder.send(acquireRequest(1, "k"))
	token := holder.nextReply().Token
	for range 50 {
		c := f.connectRaw()
		for id := range uint32(20) {
			c.send(t, acquireRequest(id+1, "k"))
		}
		resetConn(c.nc)
	}
	last := f.connectWithHello("last")
	last.send(acquireRequest(1, "k"))
	last.sync()
	holder.send(releaseRequest(2, "k", token))
	if r := last.nextReply(); r.Status != wire.StatusGranted {
		t.Errorf("got %v", r)
	}
}

// A waiter whose connection is reset just as it gets the grant blocks the key for its lease at
// most, and not at all if the grant was not written.
func TestResetRacesGrant(t *testing.T) {
	f := startFixture(t, loopback)
	holder, next := f.connectRaw(), f.connectRaw()
	for round := range uint32(100) {
		key := fmt.Sprint("k", round)
		holder.send(t, acquireRequest(1, key))
		token := holder.read(t).Token
		c := f.connectRaw()
		lost := acquireRequest(1, key)
		lost.LeaseMS = 20
		c.send(t, lost, wire.Request{Op: wire.OpPing, ID: 2})
		c.read(t)
		next.send(t, acquireRequest(1, key))
		done := make(chan struct{})
		go func() {
			defer close(done)
			resetConn(c.nc)
		}()
		holder.send(t, releaseRequest(2, key, token))
		if r := holder.read(t); r.Status != wire.StatusReleased {
			t.Fatal(r)
		}
		r := next.read(t)
		if r.Status != wire.StatusGranted {
			t.Fatalf("round %d: %v", round, r)
		}
		next.send(t, releaseRequest(2, key, r.Token))
		next.read(t)
		<-done
	}
}

// A half-close ends the connection: finished replies still arrive, and queued acquires are
// withdrawn.
func TestHalfClose(t *testing.T) {
	f := startFixture(t, loopback)
	a, b := f.connectWithHello("a"), f.connectWithHello("b")
	b.send(acquireRequest(1, "k"))
	token := b.nextReply().Token
	var burst []wire.Request
	for i := range uint32(2000) {
		burst = append(burst, wire.Request{Op: wire.OpPing, ID: i + 1})
	}
	a.send(acquireRequest(1, "k"))
	a.send(burst...)
	a.nc.(*net.TCPConn).CloseWrite()
	replies, _ := a.waitForClose()
	if len(replies) != len(burst) {
		t.Errorf("%d of %d answers arrived", len(replies), len(burst))
	}
	b.send(releaseRequest(2, "k", token), tryRequest(3, "k"))
	if got := outcomes([]wire.Reply{b.nextReply(), b.nextReply()}); got != "release released, acquire granted" {
		t.Errorf("the waiter was still there: %s", got)
	}
}

// Each frame is answered once, however it is split into packets. A frame truncated by EOF is not
// answered.
func TestOneBytePerPacket(t *testing.T) {
	f := startFixture(t, loopback)
	c := f.connect("c")
	hello := wire.Request{Op: wire.OpHello, Version: 1, Owner: []byte("drip")}
	stream := wire.AppendRequest(nil, &hello)
	for _, r := range []wire.Request{acquireRequest(1, "k"), {Op: wire.OpPing, ID: 2}, tryRequest(3, "k")} {
		stream = wire.AppendRequest(stream, &r)
	}
	cut := acquireRequest(4, "never")
	stream = append(stream, wire.AppendRequest(nil, &cut)[:30]...)
	for i := range stream {
		c.sendBytes(stream[i : i+1])
	}
	c.nc.(*net.TCPConn).CloseWrite()
	replies, raw := c.waitForClose()
	if got := outcomes(replies); got != "hello welcome, acquire granted, ping pong, acquire not granted" || raw != "" {
		t.Errorf("got %s %q", got, raw)
	}
}

// The error for a malformed frame arrives although the client keeps sending, so no reset destroys
// it. Endless input does not keep the connection open.
func TestFatalErrorArrivesDespiteUnreadInput(t *testing.T) {
	f := startFixture(t, loopback, func(_ *node.Config, c *Config) { c.DrainTimeout = time.Hour })
	c := f.connectWithHello("c")
	bad := append([]byte{0xff, 0xff, 0xff, 0xff}, make([]byte, 32<<10)...)
	c.sendBytes(bad)
	replies, _ := c.waitForClose() // the server has half-closed, and is still reading
	for {
		if _, err := c.nc.Write(bad); err != nil {
			break
		}
	}
	if len(replies) != 1 || replies[0].Code != wire.CodeMalformed {
		t.Errorf("got %v", replies)
	}
}

// A connection that waits for input holds no pooled buffer, only the bytes of an incomplete frame.
func TestWaitingHoldsNoBuffer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	peer, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	nc, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	c := newConn(New(DefaultConfig(newNode(t))), nc, func() {})
	waits := func() (waits bool) {
		c.raw.Control(func(fd uintptr) { waits = !c.in.tryRead(fd) })
		return waits
	}
	if !waits() || c.in.buf != nil || c.in.partialFrame != nil {
		t.Errorf("idle: holds %p and %d bytes", c.in.buf, len(c.in.partialFrame))
	}
	frame := acquireRequest(1, "k")
	bytes := wire.AppendRequest(nil, &frame)
	for _, part := range [][]byte{bytes[:20], bytes[20:30], bytes[30:]} {
		if _, err := peer.Write(part); err != nil {
			t.Fatal(err)
		}
		if err := c.in.readMore(); err != nil {
			t.Fatal(err)
		}
		have := len(c.in.bytes())
		if !waits() || c.in.buf != nil || len(c.in.partialFrame) != have || cap(c.in.partialFrame) > maxRetainedPartial {
			t.Errorf("with %d bytes of a frame: holds %p and %d of %d bytes", have, c.in.buf, len(c.in.partialFrame), cap(c.in.partialFrame))
		}
		c.in.ensureBuffer()
	}
	if string(c.in.bytes()) != string(bytes) {
		t.Errorf("put together: %x, sent: %x", c.in.bytes(), bytes)
	}
}

// A graceful shutdown finishes although one client does not read, and the others get a "moved"
// push.
func TestShutdownIsBounded(t *testing.T) { withAndWithoutTLS(t, testShutdownIsBounded) }

func testShutdownIsBounded(t *testing.T, security func(*node.Config, *Config)) {
	f := startFixture(t, smallSendBuffer, security, func(_ *node.Config, c *Config) {
		c.FlushTimeout = 2 * time.Second // also limits the write to the client that reads
		c.DrainTimeout = 20 * time.Millisecond
		c.OutputLimit = 1 << 30
	})
	nonReader, other, told := f.connectRaw(), f.connectRaw(), f.connectWithHello("told")
	f.fillSocketBuffers(nonReader, other)
	if err := f.srv.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	if replies, _ := told.waitForClose(); outcomes(replies) != "moved node moved" {
		t.Errorf("a client that reads was told %s", outcomes(replies))
	}
	if _, err := net.Dial("tcp", f.ln.Addr().String()); err == nil {
		t.Error("the server still accepts")
	}
}

// When its context expires, Shutdown kills connections that still wait for their client to read or
// to close.
func TestShutdownTimeout(t *testing.T) { withAndWithoutTLS(t, testShutdownTimeout) }

func testShutdownTimeout(t *testing.T, security func(*node.Config, *Config)) {
	f := startFixture(t, smallSendBuffer, security, func(_ *node.Config, c *Config) {
		c.FlushTimeout = time.Hour
		c.DrainTimeout = time.Hour
	})
	stays, nonReader := f.connectRaw(), f.connectRaw()
	f.fillSocketBuffers(nonReader, stays)
	ctx, cancel := context.WithTimeoutCause(context.Background(), 20*time.Millisecond, errors.New("too slow"))
	defer cancel()
	if err := f.srv.Shutdown(ctx); err == nil || !strings.HasSuffix(err.Error(), "too slow") {
		t.Errorf("Shutdown: %v", err)
	}
}

// An HTTP request to the native port gets an HTTP response that names the right address.
func TestHTTPClientGetsWrongPortMessage(t *testing.T) {
	f := startFixture(t, loopback, func(_ *node.Config, c *Config) { c.HTTPHint = "http://127.0.0.1:7621" })
	nc := f.dial()
	defer nc.Close()
	fmt.Fprintf(nc, "POST /v1/acquire?key=job HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000\r\n\r\n%s", strings.Repeat("x", 30_000))
	answer, err := io.ReadAll(nc)
	if err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 400 Bad Request\r\n\r\nThis port") || !strings.HasSuffix(string(answer), "http://127.0.0.1:7621.\n") {
		t.Errorf("%q %v", answer, err)
	}
}

// A busy connection yields the CPU between reads, even if there is only one CPU.
func TestBusyConnectionsYield(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	f := startFixture(t, loopback)
	busy := f.connectRaw()
	const many = 4000 // 210 KB; the connection is busy after the first 64 KB
	for i := range uint32(many) {
		busy.out = wire.AppendRequest(busy.out, new(tryRequest(i+1, fmt.Sprint("key ", i))))
	}
	var sent sync.WaitGroup
	defer sent.Wait()
	sent.Go(func() { busy.flush(t) })
	held := 0
	for held == 0 {
		runtime.Gosched()
		held = f.node.Status().Stats.Held
	}
	if held == many {
		t.Error("others had to wait until all was done")
	}
}
