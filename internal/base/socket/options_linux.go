package socket

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// From linux/tcp.h; package syscall lacks them.
const (
	tcpUserTimeout  = 18
	tcpNotSentLowat = 25
)

// SetUserTimeout makes the kernel drop a connection whose data stays unacknowledged for d.
func SetUserTimeout(nc net.Conn, d time.Duration) error {
	return setTCPOption(nc, tcpUserTimeout, int(d.Milliseconds()))
}

// SetNotSentLowat limits the unsent bytes that the kernel buffers for a connection.
func SetNotSentLowat(nc net.Conn, bytes int) error { return setTCPOption(nc, tcpNotSentLowat, bytes) }

func setTCPOption(nc net.Conn, option, value int) (err error) {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return errors.ErrUnsupported
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, option, value) })
	return errors.Join(closed, err)
}
