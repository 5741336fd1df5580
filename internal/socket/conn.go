package socket

import (
	"io"
	"net"
	"os"
	"syscall"
)

// Conn is a net.Conn that also supports non-blocking writes: see WriteNow.
type Conn struct {
	net.Conn
	raw syscall.RawConn

	in  ioCall // owned by the reader
	out ioCall // owned by the caller of WriteNow
}

// ioCall holds the argument and result of one read or write. Its callback is created once, so that
// reading and writing do not allocate.
type ioCall struct {
	buf      []byte
	n        int
	err      error
	callback func(fd uintptr) bool
}

func (op *ioCall) run(call func(func(fd uintptr) bool) error, p []byte) error {
	op.buf = p
	op.n = 0
	op.err = nil
	err := call(op.callback)
	op.buf = nil
	return err
}

// Wrap returns nc as a *Conn that reads and writes tcp, the socket below nc's wrappers, directly.
// The wrappers must not change the bytes. If tcp is not a plain socket, it returns nc.
func Wrap(nc, tcp net.Conn) net.Conn {
	raw := RawConn(tcp)
	if raw == nil {
		return nc
	}
	c := &Conn{Conn: nc, raw: raw}
	c.in.callback, c.out.callback = c.tryRead, c.tryWrite
	return c
}

// NetConn returns the wrapped connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn. Only one goroutine may call it at a time.
func (c *Conn) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	err = c.in.run(c.raw.Read, p)
	return c.in.n, c.opError(err, c.in.err, "read")
}

// tryRead does one non-blocking read, and returns false if there is no data yet.
func (c *Conn) tryRead(fd uintptr) bool {
	var wouldBlock bool
	c.in.n, wouldBlock, c.in.err = Read(fd, c.in.buf)
	return !wouldBlock
}

// WriteNow writes as much of p as the socket accepts without blocking. Only one goroutine may call
// it at a time.
func (c *Conn) WriteNow(p []byte) (n int, err error) {
	err = c.out.run(c.raw.Write, p)
	return c.out.n, c.opError(err, c.out.err, "write")
}

func (c *Conn) tryWrite(fd uintptr) bool {
	c.out.n, _, c.out.err = Write(fd, c.out.buf)
	return true
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (n int, err error) {
	var syscallErr error
	err = c.raw.Write(func(fd uintptr) bool {
		for n < len(p) && syscallErr == nil {
			k, wouldBlock, err := Write(fd, p[n:])
			if wouldBlock {
				return false
			}
			n, syscallErr = n+k, err
		}
		return true
	})
	return n, c.opError(err, syscallErr, "write")
}

// opError returns the error from waiting for the socket or, failing that, the system call's error,
// wrapped as package net would.
func (c *Conn) opError(waitErr, syscallErr error, call string) error {
	switch {
	case waitErr != nil:
		return waitErr
	case syscallErr == nil, syscallErr == io.EOF:
		return syscallErr
	}
	return &net.OpError{Op: call, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(call, syscallErr)}
}
