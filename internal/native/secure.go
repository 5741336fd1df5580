package native

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"holdfast/internal/node"
	"holdfast/wire"
)

// secure does the TLS handshake, where there is to be one, within the time for
// the hello.
func (c *conn) secure() ending {
	secured, ok := c.nc.(*tls.Conn)
	if !ok {
		return goesOn
	}
	err := secured.HandshakeContext(context.Background())
	if err == nil {
		return goesOn
	}
	if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
		c.inTheClear(plain.Conn, plain.RecordHeader[:4])
		return insecure
	}
	if !wentAway(err) {
		c.deny(node.HandshakeFailed, "on the native port: "+err.Error())
	}
	return insecure
}

// wentAway says whether a handshake failed because nobody spoke any more: load
// balancers look whether a port is open in that way.
func wentAway(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
}

// inTheClear answers a client that does not speak TLS in its own words.
func (c *conn) inTheClear(nc net.Conn, begins []byte) {
	answer := []byte("HTTP/1.1 400 Bad Request\r\n\r\n" + c.srv.strangerLine())
	if !slices.Contains(httpMethods, string(begins)) {
		answer = wire.AppendReply(nil, &wire.Reply{
			Op: wire.OpError, Status: wire.StatusError, Code: wire.CodeMalformed, Message: []byte("this port speaks TLS only: connect with TLS"),
		})
	}
	nc.SetWriteDeadline(time.Now().Add(c.srv.cfg.FlushTimeout))
	if _, err := nc.Write(answer); err == nil {
		c.linger(nc)
	}
}

// hangUp closes the connection. One that did not end in order is cut: TLS would
// first say goodbye to a client that may not read it.
func (c *conn) hangUp(orderly bool) {
	if secured, ok := c.nc.(*tls.Conn); ok && !orderly {
		secured.NetConn().Close()
		return
	}
	c.nc.Close()
}
