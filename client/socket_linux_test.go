package client

import (
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestTCPUserTimeout(t *testing.T) {
	c := dialTCP(t, newEchoServer(t).addr(), WithPing(4*time.Second, 2*time.Second))
	raw, err := c.pickConn().nc.(interface{ NetConn() net.Conn }).NetConn().(*net.TCPConn).SyscallConn() // the other connection may not be established yet
	if err != nil {
		t.Fatal(err)
	}
	got := 0
	raw.Control(func(fd uintptr) {
		got, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	})
	if err != nil || got != 6000 {
		t.Errorf("%d ms, error %v", got, err)
	}
}
