package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// Writer writes to a connection with or without blocking. One goroutine at a time may write.
type Writer interface {
	// WriteNow writes as much of p as it can without blocking.
	WriteNow(p []byte) (n int, err error)

	// Buffered returns the bytes that WriteNow has accepted but the socket has not. Only Write sends them.
	Buffered() int

	// Write writes the buffered bytes and p, which may be empty. It blocks until the write deadline at most.
	Write(p []byte) (n int, err error)
}

// NewWriter returns the Writer for a result of Wrap, or else that of NewTLSWriter. It returns nil if
// nc does not support non-blocking writes.
func NewWriter(nc net.Conn) Writer {
	if plain, ok := nc.(*Conn); ok {
		return plain
	}
	if secure := NewTLSWriter(nc); secure != nil {
		return secure
	}
	return nil
}

// Conn is a net.Conn that is also a Writer.
type Conn struct {
	net.Conn
	raw syscall.RawConn

	beforeReadBlocks func() // owned by the reader; may be nil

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
	if wouldBlock && c.beforeReadBlocks != nil {
		c.beforeReadBlocks()
	}
	return !wouldBlock
}

// CloseWrite half-closes the connection.
func (c *Conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Buffered implements Writer. A Conn has no buffer.
func (c *Conn) Buffered() int { return 0 }

// WriteNow implements Writer.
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
