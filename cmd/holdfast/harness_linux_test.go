package main

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Tests use a killed server's addresses as dead addresses, so no other server may get them.
func TestKilledServerKeepsItsPorts(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.process.Kill()
	// Without SO_REUSEADDR, the listener cannot share a port with any socket, like a port that the
	// kernel picks.
	exclusive := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 0) })
		return errors.Join(controlErr, err)
	}}
	for _, addr := range []string{s.nativeAddr, s.httpAddr} {
		l, err := exclusive.Listen(t.Context(), "tcp", addr)
		if err == nil {
			l.Close()
		}
		if !errors.Is(err, unix.EADDRINUSE) {
			t.Errorf("listen on %s: error %v; want the port to be in use", addr, err)
		}
	}
}
