package access

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
)

// front stands before a node's port. It presents a certificate, passes the plaintext on, and records
// what clients send. So a client that accepts a wrong certificate succeeds, and is seen to.
type front struct {
	addr string
	stop func() // waits until all connections have ended

	mu          sync.Mutex // guards what follows
	connections int
	ended       int          // of the connections
	raw, plain  bytes.Buffer // what clients sent, before and after decryption
}

// startFront listens at addr, and calls dial for each client that completes the handshake.
func startFront(t *testing.T, addr string, pair certstest.Pair, dial func() (net.Conn, error)) *front {
	t.Helper()
	cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	check(t, err)
	var ln net.Listener
	harness.Eventually(func() bool { // a child process holds an earlier listener open until it calls exec
		ln, err = net.Listen("tcp", addr)
		return !errors.Is(err, syscall.EADDRINUSE)
	})
	check(t, err)
	f := &front{addr: ln.Addr().String()}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			running.Go(func() { f.serve(t.Context(), nc, cert, dial) })
		}
	})
	f.stop = func() {
		ln.Close()
		running.Wait()
	}
	t.Cleanup(f.stop)
	return f
}

func dialPlain(addr string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.DialTimeout("tcp", addr, harness.Timeout) }
}

func (f *front) serve(ctx context.Context, nc net.Conn, cert tls.Certificate, dial func() (net.Conn, error)) {
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	f.count(&f.connections, 1)
	defer f.count(&f.ended, 1)
	secure := tls.Server(teeConn{nc, lockedWriter{&f.mu, &f.raw}}, &tls.Config{Certificates: []tls.Certificate{cert}})
	if secure.Handshake() != nil {
		return
	}
	backend, err := dial()
	if err != nil {
		return
	}
	var responses sync.WaitGroup
	defer responses.Wait()
	defer backend.Close()
	responses.Go(func() {
		io.Copy(secure, backend)
		secure.CloseWrite()
	})
	io.Copy(backend, teeConn{secure, lockedWriter{&f.mu, &f.plain}})
}

// count adds to one of f's counters, and returns its value.
func (f *front) count(counter *int, add int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	*counter += add
	return *counter
}

func (f *front) hasReceived(text string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bytes.Contains(f.plain.Bytes(), []byte(text))
}

// expectSecrets checks, once the clients have ended, that each secret arrived, and only encrypted.
func (f *front) expectSecrets(t *testing.T, secrets ...string) {
	t.Helper()
	f.stop()
	for _, secret := range secrets {
		if !f.hasReceived(secret) || bytes.Contains(f.raw.Bytes(), []byte(secret)) {
			t.Errorf("%q did not arrive, or arrived in plaintext", secret)
		}
	}
}

// expectNothing checks, once the clients have ended, that they connected but sent no data.
func (f *front) expectNothing(t *testing.T) {
	t.Helper()
	f.stop()
	if f.connections == 0 || f.plain.Len() > 0 || bytes.Contains(f.raw.Bytes(), []byte(secretPrefix)) || bytes.Contains(f.raw.Bytes(), []byte("HTTP/1.")) {
		t.Errorf("%d connections sent %.300q, or sent plaintext", f.connections, f.plain.String())
	}
}

// teeConn copies what it reads.
type teeConn struct {
	net.Conn
	to io.Writer
}

func (c teeConn) Read(p []byte) (int, error) { return io.TeeReader(c.Conn, c.to).Read(p) }

type lockedWriter struct {
	mu *sync.Mutex
	to io.Writer
}

func (w lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
