package socket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"holdfast/internal/base/socket"
)

// connPair returns the two ends of a TCP connection. The first is wrapped by Wrap.
func connPair(t *testing.T) (wrapped, plain net.Conn) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if plain, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	nc, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { plain.Close(); nc.Close() })
	return socket.Wrap(nc, nc), plain
}

// Writes larger than the kernel's buffers block until the other side reads, and all bytes arrive.
func TestConnLargeTransfer(t *testing.T) {
	wrapped, plain := connPair(t)
	sent := bytes.Repeat([]byte("holdfast"), 2<<20)
	wrote := make(chan error, 1)
	go func() {
		_, err := wrapped.Write(sent)
		wrote <- err
	}()
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(plain, got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("read: %v, equal: %v", err, bytes.Equal(got, sent))
	}
	if err := <-wrote; err != nil {
		t.Fatal(err)
	}
	go func() {
		_, err := plain.Write(sent)
		plain.Close()
		wrote <- err
	}()
	if got, err := io.ReadAll(wrapped); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("read: %v, equal: %v", err, bytes.Equal(got, sent))
	}
	if err := <-wrote; err != nil {
		t.Error(err)
	}
}

// WriteNow writes only what fits in the kernel's buffers, and does not block.
func TestConnWriteNow(t *testing.T) {
	wrapped, plain := connPair(t)
	sent := bytes.Repeat([]byte("holdfast"), 2<<20)
	n := 0
	for k := 1; k > 0; n += k {
		var err error
		if k, err = wrapped.(*socket.Conn).WriteNow(sent[n:]); err != nil {
			t.Fatal(err)
		}
	}
	if n == 0 || n == len(sent) {
		t.Fatalf("%d bytes of %d were taken: worthless", n, len(sent))
	}
	wrapped.Close()
	if got, err := io.ReadAll(plain); err != nil || !bytes.Equal(got, sent[:n]) {
		t.Errorf("read: %v, equal: %v", err, bytes.Equal(got, sent[:n]))
	}
	if _, err := wrapped.(*socket.Conn).WriteNow(sent); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write to a closed connection: %v", err)
	}
}

func TestConnKeepsDeadlines(t *testing.T) {
	wrapped, _ := connPair(t)
	wrapped.SetDeadline(time.Now().Add(time.Millisecond))
	if _, err := wrapped.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: %v", err)
	}
	if _, err := wrapped.Write(make([]byte, 64<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write: %v", err)
	}
}

func TestConnClosed(t *testing.T) {
	wrapped, plain := connPair(t)
	read := make(chan error, 1)
	go func() {
		_, err := wrapped.Read(make([]byte, 1))
		read <- err
	}()
	wrapped.Close()
	if err := <-read; !errors.Is(err, net.ErrClosed) {
		t.Errorf("read: %v", err)
	}
	if _, err := plain.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the other side read: %v", err)
	}
}

// Errors have the same text as those of package net.
func TestConnReset(t *testing.T) {
	wrapped, plain := connPair(t)
	plain.(*net.TCPConn).SetLinger(0)
	plain.Close()
	_, err := wrapped.Read(make([]byte, 1))
	want := fmt.Sprintf("read tcp %s->%s: read: connection reset by peer", wrapped.LocalAddr(), wrapped.RemoteAddr())
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

// Wrap returns a connection that is not a plain socket unchanged.
func TestWrapPipe(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	defer a.Close()
	if got := socket.Wrap(a, a); got != a {
		t.Errorf("got %T", got)
	}
}
