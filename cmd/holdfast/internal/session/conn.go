package session

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/fanout"
	"holdfast/internal/clientside/connenv"
	"holdfast/internal/clientside/lookup"
	"holdfast/wire"
)

// readBufferBytes holds two frames of the maximum size, so that there is always room to complete a
// partial frame.
const readBufferBytes = 2 * (wire.MaxFrameBytes + 4)

// Config holds the settings for opening a connection.
type Config struct {
	TLS       connenv.TLS
	AuthToken string        // sent in the hello; may be empty
	Owner     string        // owner label shown with this connection's locks
	Software  string        // client name and version
	Timeout   time.Duration // total for the dial, the TLS handshake and the hello
	Options   wire.Options  // of the hello
	// Dial, if not nil, replaces the default dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// TLSFor returns the TLS configuration of a connection to host, or nil for plain TCP.
func (c Config) TLSFor(host string) *tls.Config { return c.TLS.For(host, c.AuthToken) }

// Welcome is the server's response to the hello.
type Welcome struct {
	Role       wire.Role
	Node       string // name of the responding node
	Active     string // native address of the active node; empty if unknown
	ActiveNode string // name of the active node
	Software   string
	HTTP       []string // HTTP listener, advertised URLs, tcp:// listener and #instance ID
	Standalone bool     // the node has no peers
}

// Conn is an open connection. Only Close and Interrupt are safe for concurrent use.
type Conn struct {
	// Immutable after Dial.
	Welcome Welcome
	nc      net.Conn

	// Owned by the caller's goroutine.
	writeBuf   []byte // encoded requests not yet written
	readBuf    []byte
	head, tail int // readBuf[head:tail] has been read but not yet decoded
}

// Dial connects to addr and sends the hello. It returns a *ServerError if the server responds with
// an error.
func Dial(ctx context.Context, addr string, cfg Config) (*Conn, error) {
	ctx, cancel := lookup.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	dial := cfg.Dial
	if dial == nil {
		dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return fanout.Dial(ctx, addr, cfg.Timeout, func(nc net.Conn) error {
				_, err := establish(ctx, nc, addr, cfg)
				return err
			})
		}
	}
	nc, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, stripOpError(err)
	}
	return establish(ctx, nc, addr, cfg)
}

// establish performs the TLS handshake and the hello. It closes nc if either fails.
func establish(ctx context.Context, nc net.Conn, addr string, cfg Config) (_ *Conn, err error) {
	host, _, _ := net.SplitHostPort(addr) // empty for a tunnel's URL
	secure := cfg.TLSFor(host)
	if secure != nil {
		if nc, err = handshakeTLS(ctx, nc, host, secure); err != nil {
			return nil, fmt.Errorf("TLS handshake: %w", explainTLSError(err, cfg.TLS.Config == nil))
		}
	}
	c := &Conn{nc: nc, readBuf: make([]byte, readBufferBytes)}
	stop := c.InterruptOnDone(ctx)
	err = c.exchangeHello(cfg, secure != nil)
	switch interrupted := !stop(); {
	case interrupted && ctx.Err() == context.DeadlineExceeded && !errors.Is(err, os.ErrDeadlineExceeded): // a tunnel's error does not tell
		err = fmt.Errorf("connected, but there is no response within %v", cfg.Timeout)
	case interrupted && err == nil:
		err = context.Cause(ctx) // ctx has interrupted the connection, so it is unusable
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return c, nil
}

func handshakeTLS(ctx context.Context, nc net.Conn, host string, cfg *tls.Config) (net.Conn, error) {
	if cfg.ServerName == "" {
		cfg = cfg.Clone()
		cfg.ServerName = host
	}
	tc := tls.Client(nc, cfg)
	if err := tc.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, err
	}
	return tc, nil
}

func (c *Conn) exchangeHello(cfg Config, secure bool) error {
	hello := wire.Request{
		Op: wire.OpHello, ID: wire.HelloID, Version: wire.Version, Options: cfg.Options,
		Auth: []byte(cfg.AuthToken), Owner: []byte(cfg.Owner), Software: []byte(cfg.Software),
	}
	if err := hello.Check(); err != nil {
		return err
	}
	c.Queue(&hello)
	var r wire.Reply
	if err := c.Next(&r); err != nil {
		return explainNoWelcome(err, secure)
	}
	if r.Status == wire.StatusError {
		return explainHelloError(&r, secure)
	}
	if r.Op != wire.OpHello || r.Status != wire.StatusWelcome {
		return fmt.Errorf("hello was answered by %q", r.Outcome())
	}
	c.Welcome = Welcome{
		Role: r.Role, Node: string(r.Node), Active: string(r.Addr), ActiveNode: string(r.ActiveNode),
		Software: string(r.Software), HTTP: strings.Fields(string(r.HTTP)),
		Standalone: r.Role == wire.RoleActive && len(r.Cluster) == 0,
	}
	return nil
}

// InterruptOnDone calls Interrupt when ctx ends. The returned function cancels that, and reports
// whether it prevented the call.
func (c *Conn) InterruptOnDone(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, c.Interrupt)
}

// Interrupt makes reads and writes fail from now on. It may be called from any
// goroutine.
func (c *Conn) Interrupt() {
	c.nc.SetDeadline(time.Unix(1, 0)) // fails only on a closed connection, which needs no interruption
}

// Close closes the connection.
func (c *Conn) Close() error { return c.nc.Close() }

// Queue buffers a request for the next write. Next reports a failed write.
func (c *Conn) Queue(r *wire.Request) { c.writeBuf = wire.AppendRequest(c.writeBuf, r) }

// Next decodes the next frame, which may be a push. The slices in r are valid until the next call.
// Next writes the queued requests when no buffered frame is left.
func (c *Conn) Next(r *wire.Reply) error {
	for {
		n, err := r.Decode(c.readBuf[c.head:c.tail])
		if err != nil {
			return explainWrongProtocol(c.readBuf[c.head:c.tail], err)
		}
		if n > 0 {
			c.head += n
			return nil
		}
		if err := c.fillReadBuf(); err != nil {
			return err
		}
	}
}

func (c *Conn) fillReadBuf() error {
	if len(c.writeBuf) > 0 {
		if _, err := c.nc.Write(c.writeBuf); err != nil {
			return fmt.Errorf("write: %w", stripOpError(err))
		}
		c.writeBuf = c.writeBuf[:0]
	}
	c.tail = copy(c.readBuf, c.readBuf[c.head:c.tail])
	c.head = 0
	n, err := c.nc.Read(c.readBuf[c.tail:])
	c.tail += n
	if n > 0 {
		return nil
	}
	if err == io.EOF {
		return explainWrongProtocol(c.readBuf[:c.tail], ErrClosedByServer)
	}
	return fmt.Errorf("read: %w", stripOpError(err))
}
