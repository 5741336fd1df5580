package ws

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// transport sits between the WebSocket library and the network and makes batching possible.
// The library reads and writes one message at a time, and serializes its own reads and writes.
type transport struct {
	net.Conn
	beforeRead func() // called when every complete message that has arrived is consumed

	more     atomic.Bool  // another message follows at once: buffer this one
	buffered *[]byte      // nil when empty
	accepted atomic.Int64 // bytes from the library
	sent     atomic.Int64 // of those, bytes that the operating system took
}

// textFrame is the first byte of an unfragmented text message. Control frames are never delayed.
const textFrame = 0x81

var writeBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (t *transport) Read(p []byte) (int, error) {
	t.beforeRead()
	return t.Conn.Read(p)
}

func (t *transport) Write(p []byte) (int, error) {
	t.accepted.Add(int64(len(p)))
	if t.buffered == nil {
		t.buffered = writeBuffers.Get().(*[]byte)
	}
	b := t.buffered
	*b = append(*b, p...)
	if t.more.Load() && len(p) > 0 && p[0] == textFrame {
		return len(p), nil
	}
	n, err := t.Conn.Write(*b)
	t.sent.Add(int64(n))
	*b, t.buffered = (*b)[:0], nil
	writeBuffers.Put(b)
	return len(p), err
}

// raw returns the connection below TLS, whose Close never waits for a write.
func (t *transport) raw() net.Conn {
	if secured, ok := t.Conn.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return t.Conn
}

// hijacker makes websocket.Accept use a transport.
type hijacker struct {
	http.ResponseWriter
	transport *transport
}

// Hijack implements http.Hijacker.
func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	h.transport.Conn = nc
	rw.Writer.Reset(h.transport) // Accept redirects the reader itself
	return h.transport, rw, nil
}
