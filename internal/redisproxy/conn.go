package redisproxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	// ioTimeout limits authentication, the rest of a command that has begun, and the write of a
	// reply. A connection may be idle for ever, as those of a pool are.
	ioTimeout = 10 * time.Second
	// commandTimeout limits the requests of one command. A release may take up to 5 s more.
	commandTimeout = 10 * time.Second
	// slowCommand is the age at which a command checks whether its client has given up on it.
	slowCommand = 100 * time.Millisecond
	// probeTime is how long that check waits for the end of the input.
	probeTime = 5 * time.Millisecond
	// lingerTime is how long input is discarded after a last reply. Closing with unread input would
	// reset the connection, and the client might never see the reply.
	lingerTime = time.Second
)

// conn is one client's connection. It runs one command at a time.
type conn struct {
	proxy *Proxy
	nc    net.Conn
	r     *bufio.Reader
	id    int64

	authDeadline time.Time // zero once the client is authenticated
	protocol     int64
	db           int64
	name         string
	closing      bool // the current command is the last
}

func newConn(p *Proxy, nc net.Conn, id int64) *conn {
	c := &conn{proxy: p, nc: nc, r: bufio.NewReaderSize(nc, maxLineBytes), id: id, protocol: 2}
	if p.cfg.Password != "" {
		c.authDeadline = time.Now().Add(ioTimeout)
	}
	return c
}

// serve runs commands until the connection or ctx ends.
func (c *conn) serve(ctx context.Context) {
	defer c.nc.Close()
	var busy sync.Mutex // lets the current command finish during a shutdown
	defer context.AfterFunc(ctx, func() {
		busy.Lock()
		defer busy.Unlock()
		c.nc.Close()
	})()
	for !c.closing {
		args, err := c.read()
		if malformed, ok := err.(errorReply); ok {
			c.write(malformed)
			break
		}
		busy.Lock()
		ok := err == nil && ctx.Err() == nil && (len(args) == 0 || c.handle(args))
		busy.Unlock()
		if !ok {
			return
		}
	}
	if tcp, ok := c.nc.(*net.TCPConn); ok && tcp.CloseWrite() == nil {
		tcp.SetReadDeadline(time.Now().Add(lingerTime))
		io.Copy(io.Discard, tcp)
	}
}

func (c *conn) read() ([]string, error) {
	c.nc.SetReadDeadline(c.authDeadline)
	if _, err := c.r.Peek(1); err != nil {
		return nil, err
	}
	if c.authDeadline.IsZero() {
		c.nc.SetReadDeadline(time.Now().Add(ioTimeout))
	}
	return readCommand(c.r)
}

func (c *conn) write(reply any) bool {
	c.nc.SetWriteDeadline(time.Now().Add(ioTimeout))
	_, err := c.nc.Write(appendReply(nil, reply, c.protocol))
	return err == nil
}

// handle runs a command and writes its reply. It reports whether the connection can still be used.
func (c *conn) handle(args []string) bool {
	name := strings.ToLower(args[0])
	switch {
	case name == "post" || name == "host:": // HTTP, which a web page can make a browser send here
		return false
	case !c.authDeadline.IsZero() && name != "auth" && name != "hello" && name != "quit":
		return c.write(errorReply("NOAUTH Authentication required."))
	case name == "eval" || name == "evalsha":
		op, _, err := c.proxy.scripts.prepare(name, args[1:])
		if err != nil {
			return c.write(err)
		}
		return c.transact(args, op)
	case keyCommands[name].run != nil:
		return c.transact(args, func(v *view) any { return v.call(args) })
	}
	return c.write(c.sessionCommand(name, args))
}

// transact runs op against the cluster and writes its reply. Grants that the client cannot learn of
// are released.
func (c *conn) transact(args []string, op operation) (answered bool) {
	began := time.Now()
	abandoned := func() bool { return time.Since(began) >= slowCommand && c.inputEnded() }
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	t := newTransaction(c.proxy, c.db, args, abandoned)
	reply, err := t.run(ctx, op)
	if err != nil {
		return err != errAbandoned && c.write(toErrorReply(err))
	}
	if answered = c.write(reply); !answered {
		t.withdraw()
	}
	return answered
}

// inputEnded reports whether the client has closed the connection.
func (c *conn) inputEnded() bool {
	c.nc.SetReadDeadline(time.Now().Add(probeTime))
	_, err := c.r.Peek(maxLineBytes)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}
