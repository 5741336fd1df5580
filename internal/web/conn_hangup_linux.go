package web

import (
	"net"

	"golang.org/x/sys/unix"
)

// closedByClient reports whether the client has closed its side of the connection.
func closedByClient(nc net.Conn) (closed bool) {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	raw.Control(func(fd uintptr) { closed = pollHangup(fd) })
	return closed
}

// onHangup calls gone once the client has closed its side of the connection, even if unread input
// remains. stop ends the watch and waits for its goroutine. It duplicates the file descriptor,
// because net/http may be reading from nc; if that fails, gone is never called.
func onHangup(nc net.Conn, gone func()) (stop func()) {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return func() {}
	}
	f, err := tcp.File()
	if err != nil {
		return func() {}
	}
	raw, err := f.SyscallConn()
	if err != nil {
		f.Close()
		return func() {}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if raw.Read(pollHangup) == nil {
			gone()
		}
	}()
	return func() {
		f.Close()
		<-ended
	}
}

func pollHangup(fd uintptr) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	return n > 0 && err == nil
}
