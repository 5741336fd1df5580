//go:build unix

package socket

import (
	"io"
	"net"
	"syscall"
)

// RawConn returns direct access to nc's socket, or nil if nc is not a plain TCP or Unix connection.
func RawConn(nc net.Conn) syscall.RawConn {
	var sc syscall.Conn
	switch nc := nc.(type) { // exact types only: a wrapper may override Read and Write
	case *net.TCPConn:
		sc = nc
	case *net.UnixConn:
		sc = nc
	default:
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// Read does one non-blocking read. wouldBlock is true if no data is available.
func Read(fd uintptr, p []byte) (n int, wouldBlock bool, err error) {
	n, wouldBlock, err = retryOnEINTR(read, fd, p)
	if n == 0 && !wouldBlock && err == nil {
		err = io.EOF
	}
	return n, wouldBlock, err
}

// Write does one non-blocking write. wouldBlock is true if the socket's buffer is full.
func Write(fd uintptr, p []byte) (n int, wouldBlock bool, err error) {
	return retryOnEINTR(write, fd, p)
}

func retryOnEINTR(call func(int, []byte) (int, error), fd uintptr, p []byte) (n int, wouldBlock bool, err error) {
	for {
		n, err = call(int(fd), p)
		switch err {
		case nil:
			return n, false, nil
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return 0, true, nil
		}
		return 0, false, err
	}
}
