package native

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/node"
	"holdfast/wire"
)

func withTLS(t *testing.T) func(*node.Config, *Config) {
	cfg := certstest.Loopback(t)
	return func(_ *node.Config, c *Config) { c.TLS = cfg }
}

func withAndWithoutTLS(t *testing.T, test func(*testing.T, func(*node.Config, *Config))) {
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		test(t, func(*node.Config, *Config) {})
	})
	t.Run("TLS", func(t *testing.T) {
		t.Parallel()
		test(t, withTLS(t))
	})
}

// stallTLS sends requests from a client that does not read, one at a time, until a response is
// stuck below TLS with none behind it. It returns their number.
func (f *fixture) stallTLS(slow *rawClient) (sent int) {
	deadline := time.Now().Add(time.Minute)
	other := f.connectRaw()
	defer other.nc.Close()
	slow.nc.SetDeadline(deadline)
	other.nc.SetDeadline(deadline)
	key := strings.Repeat("k", 500)
	other.send(f.t, acquireRequest(1, key))
	grant := other.read(f.t)
	for stalled := false; !stalled; sent++ {
		other.send(f.t, acquireRequest(1, key))
		slow.send(f.t, releaseRequest(uint32(sent+1), key, grant.Token))
		grant = other.read(f.t)
		if grant.Status != wire.StatusGranted || f.t.Failed() {
			f.t.Fatalf("after release %d, the waiter got %v", sent+1, grant)
		}
		stalled = f.awaitFlush(deadline)
	}
	return sent
}

// awaitFlush waits until all output has been encrypted, and reports whether a socket has refused some.
func (f *fixture) awaitFlush(deadline time.Time) (stalled bool) {
	for ; time.Now().Before(deadline); runtime.Gosched() {
		unwritten := 0
		f.eachConn(func(c *conn) {
			unwritten += c.out.size
			stalled = stalled || c.tlsWriter.Buffered() > 0
		})
		if stalled || unwritten == 0 {
			return stalled
		}
	}
	f.t.Fatal("the server has not written its responses")
	return false
}

// A slow reader gets all its responses in order: the last one that was encrypted, any behind it, and
// those that a shutdown finds.
func TestTLSSlowReader(t *testing.T) {
	for name, then := range map[string]func(f *fixture, slow *rawClient) (pongs int){
		"nothing": func(*fixture, *rawClient) int { return 0 },
		"more requests": func(_ *fixture, slow *rawClient) int {
			slow.nc.Write(encodePings(5000))
			return 5000
		},
		"half-close": func(_ *fixture, slow *rawClient) int {
			slow.nc.(*tls.Conn).CloseWrite()
			return 0
		},
		"shutdown": func(f *fixture, _ *rawClient) int {
			go f.srv.Shutdown(context.Background())
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := startFixture(t, unixSocket, withTLS(t), func(_ *node.Config, c *Config) { c.FlushTimeout = time.Minute })
			slow := f.connectRaw()
			sent := f.stallTLS(slow)
			pongs := then(f, slow)
			for i := range sent {
				if r := slow.read(t); r.ID != uint32(i+1) || r.Status != wire.StatusReleased {
					t.Fatalf("response %d of %d: %v", i+1, sent, r)
				}
			}
			for i := range pongs {
				if r := slow.read(t); r.Status != wire.StatusPong {
					t.Fatalf("pong %d: %v", i, r)
				}
			}
		})
	}
}

// Encrypted bytes that the socket has not accepted count toward both limits on unread responses.
func TestTLSBufferCountsTowardLimits(t *testing.T) {
	f := startFixture(t, smallSendBuffer, withTLS(t))
	slow := f.connectRaw()
	f.fillSocketBuffers(slow, f.connectRaw())
	for checked := false; !checked; { // the kernel may still accept a little more
		f.eachConn(func(c *conn) {
			if checked {
				return
			}
			buffered := c.tlsWriter.Buffered()
			ofConn, ofNode := c.limitedBytes()-c.out.limitedBytes, c.usedBytes()-c.out.size
			checked = buffered > 0 && c.tlsWriter.Buffered() == buffered
			if checked && (ofConn == 0 || ofNode == 0) {
				t.Errorf("of %d buffered bytes, %d count for the connection and %d for the node", buffered, ofConn, ofNode)
			}
		})
	}
}

// An incomplete frame times out, even if it is one byte. A connection without one may stay idle.
func TestTLSFrameTimeout(t *testing.T) {
	f := startFixture(t, loopback, withTLS(t), func(_ *node.Config, c *Config) { c.FrameTimeout = 20 * time.Millisecond })
	idle := f.connectWithHello("idle")
	idle.sync()
	pings := encodePings(2)
	for _, length := range []int{1, 5, len(pings) - 1} {
		c := f.connectWithHello("stalled")
		gaveUp := time.AfterFunc(time.Minute, func() { c.nc.Close() })
		c.sendBytes(pings[:length])
		c.waitForClose()
		if !gaveUp.Stop() {
			t.Fatalf("no timeout after %d bytes", length)
		}
	}
	idle.send(tryRequest(1, "k"))
	if r := idle.nextReply(); r.Status != wire.StatusGranted {
		t.Errorf("the idle connection got %v", r)
	}
}

// When the server gives up a connection whose socket is full, exactly the grants that the client can
// still read stay held.
func TestOnlyGrantsThatReachedTheSocketStay(t *testing.T) {
	reloadable := func(n *node.Config, c *Config) {
		withTLS(t)(n, c)
		current := c.TLS.Clone()
		c.TLS.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return current, nil }
	}
	for name, security := range map[string]func(*node.Config, *Config){
		"plain": func(*node.Config, *Config) {}, "TLS": withTLS(t), "reloadable TLS": reloadable,
	} {
		t.Run(name, func(t *testing.T) {
			const acquires = 1000
			f := startFixture(t, smallSendBuffer, security, func(_ *node.Config, c *Config) { c.FlushTimeout = 10 * time.Millisecond })
			slow := f.connectRaw()
			slow.nc.SetDeadline(time.Now().Add(time.Minute))
			for i := range uint32(acquires) {
				r := acquireRequest(i+1, fmt.Sprintf("%0700d", i))
				r.LeaseMS = 3_600_000
				slow.out = wire.AppendRequest(slow.out, &r)
			}
			slow.flush(t)
			slow.nc.(interface{ CloseWrite() error }).CloseWrite()
			for open := true; open; time.Sleep(time.Millisecond) {
				open = false
				f.eachConn(func(*conn) { open = true })
			}
			stream, _ := io.ReadAll(slow.nc) // it may end within a record
			var grant wire.Reply
			size, _ := grant.Decode(stream)
			received := len(stream) / size
			if held := f.node.Status().Stats.Held; held != received || received == acquires {
				t.Errorf("the client received %d of %d grants, and %d are held", received, acquires, held)
			}
		})
	}
}

// Package tls begins a connection with small records. The unsent grants of a write that it has split
// would stay held.
func TestTLSSendsABufferAsOneRecord(t *testing.T) {
	fixed := certstest.Loopback(t)
	reloadable := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return fixed, nil }}
	for name, cfg := range map[string]*tls.Config{"fixed": fixed, "reloadable": reloadable} {
		t.Run(name, func(t *testing.T) {
			server, client := net.Pipe()
			defer client.Close()
			go tls.Server(server, adaptTLSConfig(cfg)).Write(make([]byte, bufferBytes))
			n, err := tls.Client(client, fixed).Read(make([]byte, bufferBytes))
			if n != bufferBytes {
				t.Errorf("the first record has %d of %d bytes: %v", n, bufferBytes, err)
			}
		})
	}
}
