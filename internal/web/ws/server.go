// Package ws serves the WebSocket API of docs/reference/websocket.md.
//
// Each connection (socket.go) has a reader, which parses the messages that have arrived
// (requests.go) and calls the node once for all of them (batch.go). A writer sends what the
// node pushes into a bounded queue (output.go), many messages per write (transport.go).
// A watch sends events at the pace of its client (watch.go). A silent client is disconnected
// (keepalive.go). A standby can pass lock operations on to the active node (relay.go).
package ws

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// Protocol is the WebSocket subprotocol.
const Protocol = "holdfast.v1"

// Config configures a Server. Node and Log are required.
type Config struct {
	Node        *node.Node
	Log         *slog.Logger
	MaxPending  int // acquires of a connection that are queued or whose result is unread; 0 = 65,536
	OutputLimit int // bytes of unread responses before a client is disconnected; 0 = 1 MiB
	MessageRate int // messages per second from one connection; more are delayed. 0 = no limit
}

// Client is what the HTTP server knows about the other end of a connection.
type Client struct {
	Remote, Software string
	AuthToken        string       // from the handshake; may be empty
	Caller           *auth.Caller // nil: auth is off, or the hello must authenticate

	// Authenticate checks the auth token of a hello. nil: auth is off.
	Authenticate func(token string) (*auth.Caller, *reply.Response)
	// SignedOut reports whether the session cookie that authenticated Caller has expired or been
	// revoked. It is nil if no cookie was used.
	SignedOut func() bool
	// Deny records a request that exceeds the caller's rights and returns the error response.
	Deny func(caller *auth.Caller, reason string) *reply.Response
	// Active returns the address at which this client can reach the active node, or nil if that is
	// this node or unknown.
	Active func() *Address
	// DialActive, if not nil, opens a WebSocket to the active node with this client's address and
	// session cookie. It returns nil if this node is active or cannot reach that one. The connection
	// closes when ctx ends or the active node is lost. The caller must call closeConn once.
	DialActive func(ctx context.Context) (conn *websocket.Conn, closeConn func())
}

// Address holds a node's native and HTTP addresses.
type Address struct {
	Native string `json:"native"`
	HTTP   string `json:"http"` // "" if every known address leads back to this node

	ClusterID string `json:"cluster_id,omitempty"` // for the query of the next handshake
}

// Server owns the open WebSockets, which net/http no longer tracks.
type Server struct {
	cfg           Config
	maxLease      time.Duration
	reattachGrace time.Duration
	stats         statsSampler
	socketsWG     sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	sockets map[*socket]struct{}
	stopped bool
}

// New returns a server without connections.
func New(cfg Config) *Server {
	cfg.MaxPending, cfg.OutputLimit = cmp.Or(cfg.MaxPending, defaultMaxPending), cmp.Or(cfg.OutputLimit, defaultOutputLimit)
	st := cfg.Node.Status()
	return &Server{cfg: cfg, maxLease: st.MaxLease, reattachGrace: st.ReattachGrace, sockets: map[*socket]struct{}{}}
}

// Serve upgrades r and returns when the connection has ended. The caller has checked the
// handshake (CheckHandshake) and its origin.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request, client Client) {
	if s.isStopped() {
		reply.Send(w, r, reply.Stopping())
		return
	}
	c := newSocket(s, client)
	conn, err := websocket.Accept(batchingHijacker{w, &c.transport}, r,
		&websocket.AcceptOptions{Subprotocols: []string{Protocol}, InsecureSkipVerify: true, OnPongReceived: c.pings.onPong})
	if err != nil {
		return // the handshake was already validated, so the client has disconnected
	}
	defer conn.CloseNow() // otherwise its finalizer keeps it in memory forever
	defer c.abort()
	c.ws = conn
	if s.register(c) {
		defer s.unregister(c)
		c.readLoop()
	}
}

func (s *Server) isStopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopped
}

func (s *Server) register(c *socket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped {
		s.sockets[c] = struct{}{}
		s.socketsWG.Add(1)
	}
	return !s.stopped
}

func (s *Server) unregister(c *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sockets, c)
	s.socketsWG.Done()
}

// Reauthorize closes the connections whose auth token, cookie or rights are no longer valid.
func (s *Server) Reauthorize() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.sockets {
		c.reauthorize()
	}
}

// Shutdown closes every connection gracefully and waits for them. When ctx ends, it aborts those
// that remain.
func (s *Server) Shutdown(ctx context.Context) {
	s.stopAll(func(c *socket) { c.close(closeShutdown) })
	defer context.AfterFunc(ctx, func() { s.stopAll((*socket).abort) })()
	s.socketsWG.Wait()
}

func (s *Server) stopAll(end func(*socket)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	for c := range s.sockets {
		end(c)
	}
}
