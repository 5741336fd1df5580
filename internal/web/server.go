package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/internal/throttle"
	"holdfast/internal/web/params"
	"holdfast/internal/web/ui"
	"holdfast/internal/web/ws"
)

// Config is what the HTTP port needs to know.
type Config struct {
	// Node is the node that this port serves. Required.
	Node *node.Node

	// NativePort and HTTPPort are the ports that the node listens on, for /v1/discovery.
	NativePort, HTTPPort int

	// Log gets requests at debug, authentication failures at warn, faults at
	// error. nil = none.
	Log *slog.Logger

	// Auth judges auth tokens. nil = auth is off: everybody may do everything, and
	// the Host header is checked instead.
	Auth *auth.Guard

	// TLS is what connections are secured with; what it says may change from one
	// to the next. nil = plain HTTP.
	TLS *tls.Config

	// ClientCertificates refuses who has shown no certificate that TLS accepts, but
	// for livez and readyz.
	ClientCertificates bool

	// PeerTLS returns what peers are asked with over https. It is not changed. nil
	// = Go's defaults.
	PeerTLS func() *tls.Config

	// Hosts are the names that this node goes by: its host name, those it
	// advertises, its peers'. IP addresses and localhost need not be listed. Ports
	// are ignored. Only used while auth is off.
	Hosts []string

	// AllowedHosts are further such names; "*" = any.
	AllowedHosts []string

	// TrustedOrigins are the origins, as scheme://host[:port], whose pages may
	// change something although they are not of this port's own origin.
	TrustedOrigins []string

	// TrustedProxies are the networks whose X-Forwarded-For and
	// X-Forwarded-Proto are believed.
	TrustedProxies []netip.Prefix

	// Admit is asked for each new connection, by the accepting goroutine: it must
	// not block. It returns what to call once the connection is gone, or the limit
	// for which it is refused. nil = no limit.
	Admit func(remote net.Addr) (gone func(), reached node.Limit)

	// Replica serves peers at ReplicaPath. It takes their connections over, and
	// only those of who has proved to be a peer. Where Admit refuses a connection
	// it may still be one: see replica.go. nil = a node of its own.
	Replica     http.Handler
	ReplicaPath string

	// PeerHistory serves the history to peers, and authenticates them itself. Only with Replica.
	PeerHistory     http.Handler
	PeerHistoryPath string

	// Standby says what a node that is not the active answers where only that can.
	Standby Standby

	// MaxPending bounds the acquires of one WebSocket that are not answered, or whose
	// late answer is not read. 0 = 65,536, as in the native protocol.
	MaxPending int

	// OutputLimit is how many bytes of answers may wait for a WebSocket's client that
	// does not read them; above it the connection is cut. 0 = 1 MiB.
	OutputLimit int

	// MessageRate limits the messages per second from one WebSocket. 0 = no limit.
	MessageRate int
	// MaxWait is the longest time that an HTTP acquire stays open. 0 = 50 s.
	MaxWait time.Duration
	// BasePath is where the port is mounted, such as "/locks". "" = the root.
	BasePath string

	// Secrets returns the cluster secrets: forwarded requests are proved with the
	// first, and all are believed. It must not block. nil = none.
	Secrets func() []string

	// Metrics serves /metrics to who may read. nil = there is nothing to be had.
	Metrics http.Handler

	// UI is what the dashboard shows; New fills in what it has from this port. The
	// zero value is none.
	UI ui.Config
}

// Standby is what a node that is not the active answers where only that can.
type Standby uint8

const (
	Redirect Standby = iota // 307 to the active
	Forward                 // what the active answers
)

// Server is the HTTP port of a node.
type Server struct {
	// Static after construction.
	cfg     Config
	log     *slog.Logger
	node    *node.Node
	origins *originCheck
	handler http.Handler
	missing http.Handler // answers browsers that nothing is at an address; nil = there is no dashboard
	http    *http.Server
	// Of the node; a test without a cluster puts its own here.
	active   func() node.ActiveNode
	members  func() []node.Member
	handOver func(to string) node.HandoffResult
	// What leads to this node itself, as endpoint writes it.
	own        map[string]bool
	forwarding *http.Transport
	// What the node was configured with, for answers.
	maxLease time.Duration
	grace    time.Duration

	lines    throttle.Limiter
	reserve  reserve
	newConns newConns
	sockets  *ws.Server

	deadlines deadlines
	views     chan struct{} // a slot for each view that is being computed

	pipelined line
	wrongPort []byte // what is answered to who speaks no HTTP

	cookieKey   string // signs what browsers are signed in with, where there is no cluster secret
	revocations revocations

	polls    context.Context // ends when long polls are to
	endPolls context.CancelFunc
}

// New makes the HTTP port of cfg.Node. An error names what is wrong with cfg.
func New(cfg Config) (*Server, error) {
	origins, err := newOriginCheck(cfg.TrustedOrigins)
	if err != nil {
		return nil, err
	}
	cfg.MaxWait = cmp.Or(cfg.MaxWait, defaultMaxWait)
	status := cfg.Node.Status()
	s := &Server{
		cfg: cfg, log: cfg.Log, node: cfg.Node, origins: origins,
		active: cfg.Node.Active, members: cfg.Node.Members, handOver: cfg.Node.Handoff,
		own: map[string]bool{}, forwarding: newForwarding(cfg.PeerTLS, cfg.MaxWait),
		maxLease: status.MaxLease, grace: status.ReattachGrace,
		lines:     throttle.Limiter{Limit: 1, Window: time.Second},
		views:     make(chan struct{}, max(cfg.Node.BufferBytes()/viewBytes, minViews)),
		deadlines: deadlines{limit: cfg.Node.MaxWaiters()},
		pipelined: line{turn: make(chan struct{}, 1)},
	}
	s.wrongPort = s.wrongPortResponse()
	s.cookieKey = rand.Text()
	s.revocations.since = time.Now().Unix()
	s.polls, s.endPolls = context.WithCancel(context.Background())
	for _, text := range status.HTTP {
		if u, err := url.Parse(text); err == nil {
			s.own[endpoint(u)] = true
		}
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.sockets = ws.New(ws.Config{Node: s.node, Log: s.log, MaxPending: cfg.MaxPending, OutputLimit: cfg.OutputLimit, MessageRate: cfg.MessageRate})
	s.handler = s.needCertificate(s.refuseCrowd(s.front(s.normalizePath(s.routes()))))
	s.http = s.newHTTP()
	return s, nil
}

// Handler returns all that the port serves.
func (s *Server) Handler() http.Handler { return s.handler }

const (
	headerTimeout = 10 * time.Second // for a whole request header
	idleTimeout   = 2 * time.Minute  // between two requests of a connection
	writeSlack    = 30 * time.Second // for the answer, after the longest poll

	// maxHeaderBytes leaves room for a key, an owner and a filter of the longest,
	// every byte of them escaped. net/http adds 4 KiB.
	maxHeaderBytes = 16 << 10
)

// newHTTP makes the http.Server. A time limit on reading as a whole would cut
// long polls; bodies have their own, see readBody.
func (s *Server) newHTTP() *http.Server {
	srv := &http.Server{
		Handler:                      s.handler,
		DisableGeneralOptionsHandler: true,
		ReadHeaderTimeout:            headerTimeout,
		IdleTimeout:                  idleTimeout,
		WriteTimeout:                 params.BodyTimeout + s.cfg.MaxWait + writeSlack,
		MaxHeaderBytes:               maxHeaderBytes,
		ConnContext:                  withConn,
		ConnState:                    s.follow,
		ErrorLog:                     log.New(serverLog{s}, "", 0),
	}
	srv.RegisterOnShutdown(s.newConns.close)
	return srv
}

// Serve accepts connections until Shutdown, and then returns nil. An error is
// the listener's.
func (s *Server) Serve(ln net.Listener) error {
	ln = &listener{Listener: ln, server: s}
	if s.cfg.TLS != nil {
		ln = tls.NewListener(ln, s.cfg.TLS)
	}
	if err := s.http.Serve(ln); err != http.ErrServerClosed {
		return err
	}
	return nil
}

// EndPolls answers every acquire that waits now, here or at the active, and every
// later one that would have to: 503, unavailable. It returns at once and may be called twice.
func (s *Server) EndPolls() { s.endPolls() }

// Shutdown ends the long polls, stops accepting and waits until every request
// is answered; then it ends the WebSockets. When ctx ends first it cuts off what is left and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.EndPolls()
	err := s.http.Shutdown(ctx)
	s.sockets.Shutdown(ctx)
	if err != nil {
		s.http.Close()
	}
	s.forwarding.CloseIdleConnections()
	return err
}
