package main

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Tests use the addresses of a killed server as dead ones, so no other server may get them.
func TestKilledServerKeepsItsPorts(t *testing.T) {
	s := startServer(t)
	s.kill()
	// Like the kernel's search for a free port, this listener shares a port with no other socket.
	exclusive := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 0) })
		return errors.Join(controlErr, err)
	}}
	for _, addr := range []string{s.addr, s.http} {
		l, err := exclusive.Listen(t.Context(), "tcp", addr)
		if err == nil {
			l.Close()
		}
		if !errors.Is(err, unix.EADDRINUSE) {
			t.Errorf("listen on %s: error %v; want the port to be in use", addr, err)
		}
	}
}
