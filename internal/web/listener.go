package web

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// listener asks Config.Admit about each connection.
type listener struct {
	net.Listener
	server *Server
}

// full is the answer to a connection too many, whatever it asks.
func full(reached node.Limit) *reply.Response {
	of := ""
	if reached == node.LimitAddressConnections {
		of = " from one address"
	}
	return reply.FailWith(reply.Unavailable, "the limit on connections"+of+" is reached: "+reached.Setting()+" raises it",
		reply.Facts{Setting: reached.Setting()})
}

// refusal is full for a connection of which nothing is read.
func refusal(reached node.Limit) []byte {
	text := append(reply.JSON(full(reached).Body), '\n')
	h := http.Header{
		"Retry-After": {"1"}, "Connection": {"close"}, "Content-Type": {"application/problem+json"}, "Content-Length": {strconv.Itoa(len(text))},
	}
	setSecureHeaders(h)
	var b bytes.Buffer
	b.WriteString("HTTP/1.1 503 Service Unavailable\r\n")
	h.Write(&b)
	fmt.Fprintf(&b, "\r\n%s", text)
	return b.Bytes()
}

// Accept returns the next connection that is admitted.
func (l *listener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil || l.server.cfg.Admit == nil {
			return nc, err
		}
		gone, reached := l.server.cfg.Admit(nc.RemoteAddr())
		if reached == 0 {
			c := &admitted{Conn: nc, gone: gone, pipelined: &l.server.pipelined, wrongPort: l.server.wrongPort, secure: l.server.cfg.TLS != nil}
			c.header.buffer = l.server.node.NewBuffer(nc.RemoteAddr().String(), func() { nc.SetDeadline(longAgo) })
			c.header.greeting.Store(c.secure)
			return c, nil
		}
		if l.server.cfg.Replica != nil {
			return l.server.reserve.admit(nc, reached), nil
		}
		l.server.logFull(nc.RemoteAddr().String(), reached)
		if l.server.cfg.TLS != nil { // it would not understand
			nc.Close()
			continue
		}
		// A new socket's buffer takes this without blocking; the deadline is for the
		// day when that is not so.
		nc.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		nc.Write(refusal(reached))
		closeWrite(nc)
		nc.Close()
	}
}

func (s *Server) logFull(remote string, reached node.Limit) {
	s.node.NoteLimit(reached, remote)
	if skipped, ok := s.lines.Allow("limit", time.Now()); ok {
		s.log.Warn("connection refused", "event", "limit", "remote", remote, "setting", reached.Setting(), "skipped", skipped)
	}
}

// admitted is a connection that has a place, with Admit or in the reserve.
type admitted struct {
	net.Conn
	reached node.Limit // not 0: it is in the reserve, and good for becoming a link only

	pipelined *line        // of the server, see pipelined.go; nil in the reserve, where one request is answered
	answers   atomic.Int32 // since the last read
	crowded   atomic.Bool  // there was no place in that line
	wrongPort []byte       // of the server, until the first byte is read
	secure    bool         // TLS is spoken on it

	header partialHeader

	once sync.Once
	gone func()
}

// Write notes that a TLS hello is answered: see partialHeader.
func (c *admitted) Write(p []byte) (int, error) {
	c.header.greeting.Store(false)
	return c.Conn.Write(p)
}

// SetWriteBuffer is the one of TCP connections.
func (c *admitted) SetWriteBuffer(bytes int) error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.SetWriteBuffer(bytes)
	}
	return nil
}

// CloseWrite is the one of TCP connections: net/http asks for it where it has
// answered before it has read all.
func (c *admitted) CloseWrite() error { return closeWrite(c.Conn) }

// closeWrite says that nothing more comes. A connection that is closed with input
// unread ends with a reset, which may take an answer from the client; not so behind this.
func closeWrite(nc net.Conn) error {
	if tcp, ok := nc.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}

// Close closes the connection and gives back its place, once.
func (c *admitted) Close() error {
	err := c.Conn.Close()
	c.leave()
	return err
}

// leave gives back its place, once.
func (c *admitted) leave() { c.once.Do(c.gone) }

// NetConn returns the socket, for who sets its options.
func (c *admitted) NetConn() net.Conn { return c.Conn }
