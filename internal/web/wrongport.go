package web

import (
	"fmt"
	"io"
)

// wrongPort is the answer to who speaks the native protocol here, whose port is the next
// one, or TLS where there is none. They get it at once: neither sends the end of a line,
// for which net/http would wait. It is in the clear, as they are, also where this port
// speaks TLS; native frames that come over TLS only net/http reads.
func (s *Server) wrongPortResponse() []byte {
	line := "This port speaks HTTP"
	if s.cfg.TLS != nil {
		line += "S"
	}
	if native := s.node.Status().Native; native != "" {
		line += ", Holdfast's native protocol is served at " + native
	}
	return fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n%s.\n", line)
}

// refuseWrongPort looks at the first bytes of a connection. A native frame begins with its
// length, which is small, and TLS with the type of a handshake record.
func (c *admitted) refuseWrongPort(first byte) error {
	answer := c.wrongPort
	c.wrongPort = nil
	if first != 0 && (first != 0x16 || c.secure) {
		return nil
	}
	c.Conn.Write(answer)
	return io.EOF
}
