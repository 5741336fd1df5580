package web

import (
	"fmt"
	"io"
)

// buildWrongPortResponse builds the response to a client that speaks the native protocol on this
// port, or TLS when TLS is off. It is sent after the first byte, because such clients never send
// the newline that net/http waits for. It is plaintext even on a TLS port, as is the client that
// gets it; native frames inside TLS are left to net/http.
func (s *Server) buildWrongPortResponse() []byte {
	line := "This port speaks HTTP"
	if s.cfg.TLS != nil {
		line += "S"
	}
	if native := s.node.Status().Native; native != "" {
		line += ", Holdfast's native protocol is served at " + native
	}
	return fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n%s.\n", line)
}

// rejectWrongProtocol checks the first byte of a connection, and sends the wrong-port response and
// returns io.EOF if it is not HTTP. A native frame starts with 0, the high byte of its length, and
// a TLS handshake with 0x16.
func (c *trackedConn) rejectWrongProtocol(first byte) error {
	answer := c.wrongPortResponse
	c.wrongPortResponse = nil
	if first != 0 && (first != 0x16 || c.usesTLS) {
		return nil
	}
	c.Conn.Write(answer)
	return io.EOF
}
