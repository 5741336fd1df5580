package ws

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// batchingConn sits between the WebSocket library and the network, to batch commands on read and
// coalesce messages on write.
//
// Write only buffers, and flush waits for the client. The wait must happen outside the library,
// which drops the connection if a pong has to wait five seconds for another write.
type batchingConn struct {
	net.Conn
	beforeRead func() // called when all complete messages received so far have been consumed
	wakeWriter func() // asks for a flush

	sawInput      atomic.Bool  // the client has shown a sign of life since keepAlive last looked
	moreInput     atomic.Bool  // the last read filled its buffer, so more is probably waiting
	acceptedBytes atomic.Int64 // total bytes passed to Write
	sentBytes     atomic.Int64 // total bytes written to the socket

	flushSlot chan struct{} // capacity 1; held during flush, and guards flushErr
	flushErr  error

	mu        sync.Mutex // guards the fields below
	buffered  *[]byte    // nil when empty
	pongBytes int        // the part of buffered that is pongs
}

// The first bytes of control frames. The library passes each such frame in one Write.
const (
	closeFrameFirstByte = 0x88
	pingFrameFirstByte  = 0x89
	pongFrameFirstByte  = 0x8a
)

// maxBufferedPongBytes limits the pongs for a client that pings but does not read. Beyond it Write
// blocks, until the library gives up.
const maxBufferedPongBytes = 2 << 10

var writeBufferPool = sync.Pool{New: func() any { return new([]byte) }}

func (c *batchingConn) Read(p []byte) (int, error) {
	c.beforeRead()
	n, err := c.Conn.Read(p)
	c.sawInput.Store(true)
	c.moreInput.Store(n == len(p))
	return n, err
}

// Write buffers p, and arranges the flush of a close frame or a pong. The rest of a long message
// can look like one, and is then merely flushed early.
func (c *batchingConn) Write(p []byte) (int, error) {
	switch pongBytes := c.buffer(p); {
	case len(p) == 0:
	case p[0] == closeFrameFirstByte, pongBytes > maxBufferedPongBytes:
		return len(p), c.flush()
	case p[0] == pongFrameFirstByte:
		c.wakeWriter()
	}
	return len(p), nil
}

// buffer appends p to the unsent bytes. If p is a pong, it returns the size of all unsent pongs.
func (c *batchingConn) buffer(p []byte) (pongBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.buffered == nil {
		c.buffered = writeBufferPool.Get().(*[]byte)
	}
	*c.buffered = append(*c.buffered, p...)
	c.acceptedBytes.Add(int64(len(p)))
	if len(p) == 0 || p[0] != pongFrameFirstByte {
		return 0
	}
	c.pongBytes += len(p)
	return c.pongBytes
}

func (c *batchingConn) hasPongs() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pongBytes > 0
}

// flush returns once everything buffered so far is written to the socket, or a write has failed.
func (c *batchingConn) flush() error {
	c.flushSlot <- struct{}{}
	defer func() { <-c.flushSlot }()
	c.mu.Lock()
	b := c.buffered
	c.buffered, c.pongBytes = nil, 0
	c.mu.Unlock()
	if b == nil || c.flushErr != nil {
		return c.flushErr
	}
	n, err := c.Conn.Write(*b)
	c.sentBytes.Add(int64(n))
	*b, c.flushErr = (*b)[:0], err
	writeBufferPool.Put(b)
	return err
}

// rawConn returns the connection underneath TLS, whose Close never waits for a write.
func (c *batchingConn) rawConn() net.Conn {
	if secured, ok := c.Conn.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return c.Conn
}

// batchingHijacker makes websocket.Accept use a batchingConn.
type batchingHijacker struct {
	http.ResponseWriter
	transport *batchingConn
}

// Hijack implements http.Hijacker.
func (h batchingHijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	h.transport.Conn = nc
	rw.Writer.Reset(h.transport) // Accept resets the reader itself
	return h.transport, rw, nil
}
