package web

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
	"holdfast/internal/web/ui"
)

const (
	forwardDialTimeout = 2 * time.Second
	forwardIdleConns   = 64 // idle connections kept for reuse
)

func newForwardTransport(cfg *Config) *http.Transport {
	dial := func(secure bool) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dialPeer(ctx, cfg, addr, secure)
			if err != nil {
				return nil, &net.OpError{Op: "dial", Net: network, Err: err} // also for a failed lookup or handshake: no request was sent
			}
			return nc, nil
		}
	}
	return &http.Transport{
		Proxy:               nil, // ignore HTTP_PROXY: traffic between nodes is direct
		DialContext:         dial(false),
		DialTLSContext:      dial(true),
		DisableCompression:  true, // pass the response through unchanged
		MaxIdleConnsPerHost: forwardIdleConns,
		IdleConnTimeout:     idleTimeout / 2, // shorter than the peer's, which could close under a request
		// The transport never retries a non-idempotent request: if it fails, the client gets a 503.
		ResponseHeaderTimeout: params.BodyTimeout + cfg.MaxWait + writeSlack,
	}
}

// dialPeer connects to a peer's HTTP port, with TLS if secure is set.
func dialPeer(ctx context.Context, cfg *Config, addr string, secure bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cfg.atDistance(forwardDialTimeout))
	defer cancel()
	dial := cfg.DialPeer
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	nc, err := dial(ctx, "tcp", addr)
	if err != nil || !secure {
		return nc, err
	}
	tlsConfig := &tls.Config{}
	if cfg.PeerTLS != nil {
		tlsConfig = cfg.PeerTLS().Clone() // called per dial, because certificates may have been reloaded
	}
	if tlsConfig.ServerName == "" {
		tlsConfig.ServerName, _, _ = net.SplitHostPort(addr)
	}
	tlsConn := tls.Client(nc, tlsConfig)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, err
	}
	return tlsConn, nil
}

// shouldForward reports whether a standby proxies r instead of redirecting it. Given a cluster
// secret, it always does for CORS requests, because a browser would follow a redirect with "Origin:
// null", and for plain text, because "curl -f" takes a redirect for success.
func (s *Server) shouldForward(r *http.Request) bool {
	return (s.cfg.Standby == Forward || s.allowsCORS(r) || reply.WantsPlain(r)) && len(s.clusterSecrets()) > 0
}

// forwardsAll reports whether this node is in mode Forward and may forward r.
func (s *Server) forwardsAll(r *http.Request) bool {
	return s.cfg.Standby == Forward && s.canForward(r)
}

// canForward reports whether r may take a hop: this node can sign it, and it has not taken one yet.
func (s *Server) canForward(r *http.Request) bool {
	_, forwarded := forwardedFrom(r)
	return !forwarded && len(s.clusterSecrets()) > 0
}

func (s *Server) clusterSecrets() []string {
	if s.cfg.Secrets == nil {
		return nil
	}
	return s.cfg.Secrets()
}

// forwardTarget returns the URL at which this node reaches the active node, or nil if it has no
// link to one. Advertised addresses are for clients, and may be unreachable from here.
func (s *Server) forwardTarget(at node.ActiveNode) *url.URL {
	if at.Here || len(at.HTTP) == 0 {
		return nil
	}
	return s.cfg.Peers[at.Name]
}

// forwardRequest proxies r to the named node at target. Only this node can check Host and Origin
// and knows the client's address, so it vouches for them in a signed header.
func (s *Server) forwardRequest(w http.ResponseWriter, r *http.Request, name string, target *url.URL) {
	// Only a long poll is cancelled when the client disconnects. Other requests run to completion,
	// as they do on the active node.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(r.Context()))
	defer cancel(nil)
	defer context.AfterFunc(s.pollCtx, func() { cancel(nil) })()
	defer s.watchTarget(name, r, func() { cancel(errActiveDown) })()
	if r.URL.Path == acquirePath || r.URL.Path == holdersPath {
		gone := func() { cancel(errClientGone) }
		defer context.AfterFunc(r.Context(), gone)()
		if c, ok := r.Context().Value(connContextKey{}).(*trackedConn); ok {
			defer onHangup(c.Conn, gone)() // see attempt.clientDisconnected; the active node cannot see the client's socket
		}
	}
	proxy := &httputil.ReverseProxy{
		Transport:     s.forwardTransport,
		FlushInterval: -1,
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme = target.Scheme
			pr.Out.URL.Host = target.Host
			pr.Out.Host = target.Host
			pr.Out.URL.RawQuery = pr.In.URL.RawQuery // unmodified, for the active node to validate
			pr.Out.Header.Del("Expect")              // this node sends 100 Continue itself when it reads the body
			s.addForwardHeaders(pr.Out.Header, r)
		},
		ModifyResponse: func(res *http.Response) error {
			if conn, ok := res.Body.(io.ReadWriteCloser); ok && res.StatusCode == http.StatusSwitchingProtocols {
				res.Body = fullCloseConn{conn}
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			setSecureHeaders(w.Header())
			if ui.IsAction(r.URL.Path) {
				s.pages.Unconfirmed(w, r, r.URL.Query().Get("key"))
				return
			}
			if context.Cause(ctx) == errClientGone {
				err = errClientGone
			}
			reply.Send(w, r, s.forwardErrorResponse(name, err))
		},
	}
	clear(w.Header()) // use the active node's response headers
	s.setCORSHeaders(w.Header(), r)
	proxy.ServeHTTP(w, r.WithContext(ctx))
}

// addForwardHeaders sets the signature and the cookies with which r is passed to another node.
func (s *Server) addForwardHeaders(h http.Header, r *http.Request) {
	h.Set(forwardedHeader, newForwardSignature(s.clusterSecrets()[0], time.Now(), r, s.clientAddr(r)))
	if len(r.Header["Cookie"]) > 0 {
		h.Set("Cookie", s.forwardedCookies(r))
	}
}

// fullCloseConn makes ReverseProxy close both sides of a WebSocket when either ends. It would
// otherwise pass on a half-close and wait for the other side, without a deadline.
type fullCloseConn struct{ io.ReadWriteCloser } // hides CloseWrite

func (c fullCloseConn) Read(p []byte) (int, error) {
	n, err := c.ReadWriteCloser.Read(p)
	if err == io.EOF {
		err = net.ErrClosed
	}
	return n, err
}

// Causes for cancelling a forwarded request.
var (
	errClientGone = errors.New("the client is gone")
	errActiveDown = errors.New("the active is lost")
)

// peerCheckInterval is how often a forwarded request checks that the active node is still alive. It
// takes two failed checks in a row to give up, because one may be caused by a pause of this
// process, and a node that has stepped down needs time to send its last replies.
const peerCheckInterval = time.Second

// isTargetLost reports whether r, which was passed to the named node, should be ended. A crashed
// machine sends no reset, and TCP would wait for minutes. A tunnel also ends once this node is active,
// or its client would never get a direct connection here.
func (s *Server) isTargetLost(name string, r *http.Request) bool {
	return slices.ContainsFunc(s.members(), func(m node.Member) bool { return m.Name == name && !m.Alive }) ||
		(r.URL.Path == tunnelPath && s.activeNode().Here)
}

// watchTarget calls lost once isTargetLost. stop ends the watch and waits for its goroutine.
func (s *Server) watchTarget(name string, r *http.Request, lost func()) (stop func()) {
	stopping, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(peerCheckInterval + s.cfg.roundTrip())
		defer ticker.Stop()
		for missed := 0; missed < 2; {
			select {
			case <-stopping:
				return
			case <-ticker.C:
			}
			missed++
			if !s.isTargetLost(name, r) {
				missed = 0
			}
		}
		lost()
	}()
	return func() {
		close(stopping)
		<-ended
	}
}

// forwardErrorResponse builds the response to a request that could not be forwarded or got no
// response.
func (s *Server) forwardErrorResponse(name string, err error) *reply.Response {
	op, isOp := errors.AsType[*net.OpError](err)
	subject := "the node " + name
	if name == s.activeNode().Name {
		subject = "the active node, " + name + ","
	}
	switch {
	case s.pollCtx.Err() != nil:
		return reply.Stopping()
	case err == errClientGone:
		return halfClosedResponse()
	case isOp && op.Op == "dial":
		return reply.Fail(reply.NoActive, subject+" is unreachable from here: retry")
	}
	return reply.Fail(reply.Unavailable, subject+" did not respond: the outcome is unknown")
}
