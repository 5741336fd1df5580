package native

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/netip"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
)

// Config configures a Server. Start from DefaultConfig: a zero field does not select the default.
type Config struct {
	Node     *node.Node
	Software string // program name and version, sent in the welcome
	HTTPHint string // HTTP address suggested to clients that send HTTP here; may be empty
	HTTP     string // the HTTP addresses that the welcome reports: see wire.Reply

	// MaxPending limits the pending requests of one connection: queued acquires plus replies that
	// ordered mode holds back. The table applies the same limit to queued acquires alone.
	MaxPending int

	// OutputLimit is how many bytes of unread replies a connection may buffer, in addition to the
	// kernel's socket buffers. A client that exceeds it is disconnected.
	OutputLimit int

	HelloTimeout time.Duration // from the accept to a valid hello
	FrameTimeout time.Duration // from the first byte of a later frame to its last
	FlushTimeout time.Duration // at close: for the last replies to be ready, and again to write them
	DrainTimeout time.Duration // at close: how long to keep discarding the client's input
	DrainBytes   int           // at close: how much input to discard

	// Keepalive is the idle time before the first TCP keepalive probe, and the interval between the
	// three probes. Zero keeps the operating system's settings.
	Keepalive time.Duration

	// Auth checks the auth token in a hello. If it is nil, authentication is off.
	Auth *auth.Guard

	// TLS is the server's TLS configuration, whose certificates may change between connections. If
	// it is nil, the port is plain TCP.
	TLS *tls.Config

	// Admit decides whether to accept another connection from remote. It returns either a function
	// to call when the connection has closed, or the limit that was reached. If Admit is nil, there
	// is no limit.
	Admit func(remote netip.Addr) (release func(), reached node.Limit)

	// DialActive, if not nil, is called for each connection to the listener. It returns a connection
	// to the active node on behalf of the client at remote, or nil if this node is to respond itself.
	DialActive func(remote string) io.ReadWriteCloser

	Logger *slog.Logger
}

// DefaultConfig returns the default configuration of a server for n.
func DefaultConfig(n *node.Node) Config {
	return Config{
		Node:         n,
		Software:     "holdfastd",
		MaxPending:   65_536,
		OutputLimit:  1 << 20,
		HelloTimeout: 10 * time.Second,
		FrameTimeout: 30 * time.Second,
		FlushTimeout: 5 * time.Second,
		DrainTimeout: time.Second,
		DrainBytes:   64 << 10,
		Keepalive:    15 * time.Second,
		Logger:       slog.New(slog.DiscardHandler),
	}
}
