package native

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/throttle"
	"holdfast/wire"
)

// Server serves the native protocol on one listener.
type Server struct {
	// Static after construction.
	cfg      Config
	messages *messages
	lines    throttle.Limiter
	refusals chan struct{} // places for connections that are being refused
	stop     chan struct{} // closed when no more are accepted
	active   func() node.ActiveNode
	life     context.Context // ends when nothing is waited for any more
	cut      context.CancelFunc

	wg     sync.WaitGroup // connections
	stacks stackPool
	busy   *busyPool

	mu       sync.Mutex // guards what follows
	listener net.Listener
	conns    map[*conn]struct{}
	stopping ending // given to every connection; goesOn while the server serves. Once set, none is started
}

// refusalsAtOnce bounds the connections that are told that there are too many;
// above it they are closed without a word.
const refusalsAtOnce = 64

// New makes a server. Serve starts it.
func New(cfg Config) *Server {
	life, cut := context.WithCancel(context.Background())
	return &Server{
		cfg:      cfg,
		messages: newMessages(cfg.Node.Status().MaxLease, cfg.MaxPending),
		lines:    throttle.Limiter{Limit: linesPerSecond, Window: time.Second},
		refusals: make(chan struct{}, refusalsAtOnce),
		busy:     newBusyPool(),
		stop:     make(chan struct{}),
		active:   cfg.Node.Active,
		life:     life,
		cut:      cut,
		conns:    make(map[*conn]struct{}),
	}
}

// Serve accepts connections until ctx ends, Shutdown is called or the listener
// is closed, and returns when all its connections are gone. Only in the last
// case it returns an error. The end of ctx ends every connection at once. A
// server is served once. Its listener should not be one for multipath TCP, the
// default of package net: such sockets know fewer options.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	s.mu.Lock()
	s.listener = ln
	stopped := s.stopping != goesOn
	s.mu.Unlock()
	if stopped {
		ln.Close()
	}
	undo := context.AfterFunc(ctx, s.kill)
	defer undo()
	err := s.accept(ln)
	if err != nil {
		s.kill()
	}
	s.wg.Wait()
	s.stacks.stop()
	s.busy.stop()
	return err
}

// Shutdown ends the server gracefully: nobody is accepted any more, every
// queued acquire is answered "moved" with the active's address if another node
// has taken over, every connection is told the same, and closed once its
// answers are written. It returns when all
// are gone; when ctx ends they are cut, and the error is its cause.
func (s *Server) Shutdown(ctx context.Context) error {
	s.end(nodeStops)
	gone := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(gone)
	}()
	select {
	case <-gone:
		return nil
	case <-ctx.Done():
		s.kill()
		<-gone
		return fmt.Errorf("connections closed before their responses were written: %w", context.Cause(ctx))
	}
}

func (s *Server) kill() { s.end(killed) }

// end stops accepting and gives every connection a reason to end.
func (s *Server) end(why ending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.stopping {
	case killed:
		return
	case goesOn:
		close(s.stop)
		if s.listener != nil {
			s.listener.Close()
		}
	}
	s.stopping = why
	if why == killed {
		s.cut()
	}
	for c := range s.conns {
		if why == killed {
			c.kill()
		} else {
			c.interrupt(why)
		}
	}
}

// stopped says whether the server was told to end.
func (s *Server) stopped() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// accept serves what connects. It outlives every error of a single accept, such
// as one for lack of file descriptors.
func (s *Server) accept(ln net.Listener) error {
	var wait time.Duration
	for {
		nc, err := ln.Accept()
		switch {
		case err == nil:
			wait = 0
			s.welcome(nc)
		case s.stopped():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept: %w", err)
		default:
			wait = min(max(2*wait, 5*time.Millisecond), time.Second)
			s.logLimited(slog.LevelWarn, "accept failed, trying again", "err", err)
			select {
			case <-time.After(wait):
			case <-s.stop:
			}
		}
	}
}

// welcome starts a connection, or refuses it.
func (s *Server) welcome(nc net.Conn) {
	if tc, ok := nc.(*net.TCPConn); ok {
		if err := setKeepalive(tc, s.cfg.Keepalive); err != nil {
			s.logLimited(slog.LevelWarn, "connection without keepalive", "remote", nc.RemoteAddr().String(), "err", err)
		}
	}
	release, reached := s.admit(nc)
	if s.cfg.TLS != nil {
		nc = tls.Server(nc, s.cfg.TLS)
	}
	if reached != 0 {
		s.refuse(nc, reached)
		return
	}
	c := newConn(s, nc, release)
	c.in.deadline(time.Now().Add(s.cfg.HelloTimeout))
	s.start(c, c.serve)
}

// start runs a connection's life, unless the server has ended meanwhile.
func (s *Server) start(c *conn, life func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping != goesOn {
		c.nc.Close()
		c.release()
		return
	}
	s.conns[c] = struct{}{}
	s.wg.Add(1)
	go life()
}

func (s *Server) admit(nc net.Conn) (release func(), reached node.Limit) {
	if s.cfg.Admit == nil {
		return func() {}, 0
	}
	return s.cfg.Admit(addrOf(nc))
}

// addrOf is the address that a connection comes from.
func addrOf(nc net.Conn) netip.Addr {
	a, ok := nc.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return a.AddrPort().Addr().Unmap()
}

// refuse tells a connection that there are too many.
func (s *Server) refuse(nc net.Conn, reached node.Limit) {
	s.cfg.Node.NoteLimit(reached, nc.RemoteAddr().String())
	s.logLimited(slog.LevelWarn, "connection refused", "event", "limit", "remote", nc.RemoteAddr().String(), "reason", notAdmitted.String(),
		"setting", reached.Setting())
	select {
	case s.refusals <- struct{}{}:
	default:
		nc.Close()
		return
	}
	c := newConn(s, nc, func() { <-s.refusals })
	c.last = wire.AppendReply(nil, &wire.Reply{
		Op: wire.OpError, Status: wire.StatusError, Code: wire.CodeLimit,
		Message: []byte(tooMany(reached)),
	})
	c.in.deadline(time.Now().Add(s.cfg.FlushTimeout)) // a TLS handshake may have to read before it can be written
	c.ending.Store(uint32(notAdmitted))
	s.start(c, func() { c.finish(notAdmitted) })
}

func tooMany(reached node.Limit) string {
	whose := "this node"
	if reached == node.LimitAddressConnections {
		whose = "your address"
	}
	return "connections: " + whose + " has reached its limit (" + reached.Setting() + ")"
}

// gone notes that a connection has ended.
func (s *Server) gone(c *conn, why ending) {
	defer s.wg.Done()
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	if why == outputFull {
		s.cfg.Node.NoteLimit(node.LimitOutput, c.remote)
		s.logLimited(slog.LevelWarn, "slow client disconnected", "event", "limit", "remote", c.remote, "reason", why.String(), "setting", node.LimitOutput.Setting())
		return
	}
	s.logLimited(slog.LevelDebug, "connection ended", "remote", c.remote, "reason", why.String())
}

// linesPerSecond bounds the log lines with the same message.
const linesPerSecond = 10

// logLimited writes a line that any client can provoke.
func (s *Server) logLimited(level slog.Level, msg string, args ...any) {
	if !s.cfg.Logger.Enabled(context.Background(), level) {
		return
	}
	omitted, ok := s.lines.Allow(msg, time.Now())
	if omitted > 0 {
		args = append(args, "omitted_before", omitted)
	}
	if ok {
		s.cfg.Logger.Log(context.Background(), level, msg, args...)
	}
}
