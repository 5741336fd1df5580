package web

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/web/reply"
	"holdfast/internal/web/ws"
)

// The path and subprotocol of a WebSocket that carries the native protocol.
const (
	tunnelPath     = "/v1/native"
	tunnelProtocol = "holdfast.native.v1"
)

// handleTunnel serves the native protocol over a WebSocket. Only the hello inside the tunnel
// authenticates, so a browser's cookie gives a page no rights here.
//
// In mode Forward a standby relays the connection. Otherwise, or if it knows no active node, it
// serves the connection itself and answers "moved", as on its native port.
func (s *Server) handleTunnel(w http.ResponseWriter, r *http.Request) {
	if errResp := s.checkTunnelHandshake(r); errResp != nil {
		reply.Send(w, r, errResp)
		return
	}
	at := s.activeNode()
	if target := s.forwardTarget(at); target != nil && s.forwardsAll(r) {
		r.Header.Del("Origin") // checked here, against the Host that the client sent
		s.forwardRequest(w, r, at.Name, target)
		return
	}
	hijacker := &recordingHijacker{ResponseWriter: w}
	socket, err := websocket.Accept(hijacker, r, &websocket.AcceptOptions{Subprotocols: []string{tunnelProtocol}, InsecureSkipVerify: true})
	if err != nil {
		return // the handshake was already validated, so the client has disconnected
	}
	defer socket.CloseNow()
	input, feed := net.Pipe()
	defer feed.Close()
	c := &tunnelConn{Conn: input, socket: socket, raw: unwrapTLS(hijacker.conn), remote: s.clientTCPAddr(r)}
	defer c.raw.Close()
	s.cfg.ServeNative(c)
	copyMessages(feed, socket)
	c.ended.Store(true)
}

func (s *Server) checkTunnelHandshake(r *http.Request) *reply.Response {
	if errResp := ws.CheckHandshake(r, tunnelProtocol); errResp != nil {
		return errResp
	}
	if errResp := s.checkSocketOrigin(r); errResp != nil {
		return errResp
	}
	if s.pollCtx.Err() != nil {
		return reply.Stopping()
	}
	return nil
}

// tunnelReadBytes is the size of a tunnel's read buffer: about 80 requests.
const tunnelReadBytes = 4 << 10

// copyMessages copies binary messages to dst until either fails or a text message arrives.
func copyMessages(dst io.Writer, socket *websocket.Conn) {
	socket.SetReadLimit(-1) // messages are streamed, and the native protocol limits its frames
	buf := make([]byte, tunnelReadBytes)
	for {
		kind, message, err := socket.Reader(context.Background())
		if err != nil || kind != websocket.MessageBinary {
			return
		}
		if _, err := io.CopyBuffer(dst, message, buf); err != nil {
			return
		}
	}
}

// tunnelConn is a WebSocket as a net.Conn. websocket.NetConn does not fit: it closes the connection
// when a read deadline passes, whereas the native server interrupts a read with one and then writes
// its last replies. So input arrives through a pipe, which has deadlines of its own.
type tunnelConn struct {
	net.Conn // the reading end of the pipe
	socket   *websocket.Conn
	raw      net.Conn // the connection under the WebSocket and TLS
	remote   net.Addr
	ended    atomic.Bool // the input has ended, and a tunnel has no half-close
}

// Write sends p as one message. Once it has begun, it counts all of p as written even if it fails,
// because any part may have reached the client, and the native server releases the grants that it
// believes unsent.
func (c *tunnelConn) Write(p []byte) (int, error) {
	if c.ended.Load() {
		return 0, net.ErrClosed
	}
	return len(p), c.socket.Write(context.Background(), websocket.MessageBinary, p)
}

// Close closes the connection without a closing handshake, which would wait for the client.
func (c *tunnelConn) Close() error {
	c.Conn.Close()
	return c.raw.Close()
}

func (c *tunnelConn) RemoteAddr() net.Addr               { return c.remote }
func (c *tunnelConn) SetWriteDeadline(t time.Time) error { return c.raw.SetWriteDeadline(t) }

func (c *tunnelConn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

// NetConn returns the TCP connection, for setting socket options.
func (c *tunnelConn) NetConn() net.Conn {
	if tracked, ok := c.raw.(*trackedConn); ok {
		return tracked.Conn
	}
	return c.raw
}

// recordingHijacker remembers the connection that websocket.Accept takes over.
type recordingHijacker struct {
	http.ResponseWriter
	conn net.Conn
}

// Hijack implements http.Hijacker.
func (h *recordingHijacker) Hijack() (_ net.Conn, rw *bufio.ReadWriter, err error) {
	h.conn, rw, err = http.NewResponseController(h.ResponseWriter).Hijack()
	return h.conn, rw, err
}

// clientTCPAddr is clientAddr as a net.Addr. Its port is 0 behind a trusted proxy.
func (s *Server) clientTCPAddr(r *http.Request) *net.TCPAddr {
	remote := s.clientAddr(r)
	withPort, _ := netip.ParseAddrPort(remote)
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(parseRemoteIP(remote), withPort.Port()))
}
