package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

const (
	// maxTLSWrite is the most plaintext that is encrypted at a time: one full record.
	maxTLSWrite = 16 << 10

	// maxOverflow is room for that, encrypted. Only a peer that asks for key updates without reading
	// can exceed it.
	maxOverflow = maxTLSWrite + 2<<10
)

var errOverflowFull = errors.New("too many unread TLS messages")

// belowTLS lies between package tls and the socket. That package cannot resume a partial write, so
// once the connection has a TLSWriter, whatever the socket does not accept is kept here.
type belowTLS struct {
	*Conn

	nonBlocking   bool         // set by NewTLSWriter
	overflowBytes atomic.Int64 // len(overflow), for use without the mutex

	mu       sync.Mutex // guards overflow; not held while blocking, because the reader writes alerts and key updates
	overflow []byte
}

// BelowTLS returns the connection to pass to tls.Client or tls.Server, so that NewTLSWriter can be
// used later. If nc is not a plain socket, it returns nc.
func BelowTLS(nc net.Conn) net.Conn {
	if direct, ok := Wrap(nc, nc).(*Conn); ok {
		return &belowTLS{Conn: direct}
	}
	return nc
}

func (b *belowTLS) Write(p []byte) (n int, err error) {
	if !b.nonBlocking {
		return b.Conn.Write(p)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.overflow)+len(p) > maxOverflow {
		return 0, errOverflowFull
	}
	if len(b.overflow) == 0 {
		n, err = b.WriteNow(p)
		if err != nil || n == len(p) {
			return n, err
		}
	}
	b.overflow = append(b.overflow, p[n:]...)
	b.overflowBytes.Store(int64(len(b.overflow)))
	return len(p), nil
}

// discardOverflow removes the first n bytes of the overflow and returns the rest.
func (b *belowTLS) discardOverflow(n int) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.overflow = b.overflow[n:]
	if len(b.overflow) == 0 {
		b.overflow = nil
	}
	b.overflowBytes.Store(int64(len(b.overflow)))
	return b.overflow
}

// flush writes the overflow, blocking until the write deadline at most.
func (b *belowTLS) flush() error {
	for p := b.discardOverflow(0); len(p) > 0; {
		n, err := b.Conn.Write(p)
		p = b.discardOverflow(n)
		if err != nil {
			return err
		}
	}
	return nil
}

// TLSWriter is the Writer of a TLS connection. Bytes count as written once they are encrypted, like
// those in the kernel's buffer, so the peer never receives more than a write has reported.
type TLSWriter struct {
	conn  *tls.Conn
	below *belowTLS
}

// NewTLSWriter returns the writer that all further writes to nc must use, or nil if nc is not TLS on
// top of BelowTLS. The handshake must be complete, and no read or write in progress.
func NewTLSWriter(nc net.Conn) *TLSWriter {
	secure, ok := nc.(*tls.Conn)
	if !ok {
		return nil
	}
	below, ok := secure.NetConn().(*belowTLS)
	if !ok {
		return nil
	}
	below.nonBlocking = true
	return &TLSWriter{conn: secure, below: below}
}

// BeforeReadBlocks makes the connection's reads call f when they find the socket empty. Only the reader
// may call it.
func (w *TLSWriter) BeforeReadBlocks(f func()) { w.below.beforeReadBlocks = f }

// Buffered implements Writer. It may be called by any goroutine, and w may be nil.
func (w *TLSWriter) Buffered() int {
	if w == nil {
		return 0
	}
	return int(w.below.overflowBytes.Load())
}

// WriteNow implements Writer.
func (w *TLSWriter) WriteNow(p []byte) (n int, err error) {
	for n < len(p) && err == nil && w.Buffered() == 0 {
		var k int
		k, err = w.conn.Write(p[n:min(n+maxTLSWrite, len(p))])
		n += k
	}
	return n, err
}

// Write implements Writer.
func (w *TLSWriter) Write(p []byte) (n int, err error) {
	for {
		k, err := w.WriteNow(p[n:])
		n += k
		if err == nil {
			err = w.below.flush()
		}
		if err != nil || n == len(p) {
			return n, err
		}
	}
}
