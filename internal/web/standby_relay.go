package web

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"
)

// relayHandshakeTimeout limits the WebSocket handshake with the active node.
const relayHandshakeTimeout = 5 * time.Second

// dialActive opens a WebSocket to the active node at r's path, for r's client: see
// ws.Client.DialActive.
func (s *Server) dialActive(ctx context.Context, r *http.Request, protocol string) (_ *websocket.Conn, closeConn func()) {
	at := s.activeNode()
	target := s.forwardTarget(at)
	if target == nil || ctx.Err() != nil {
		return nil, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	stopWatching := s.watchTarget(at.Name, r, cancel)
	closeConn = func() {
		cancel()
		stopWatching()
	}
	header := http.Header{"User-Agent": {r.UserAgent()}}
	s.addForwardHeaders(header, r)
	dialCtx, cancelDial := context.WithTimeout(ctx, s.cfg.atDistance(relayHandshakeTimeout))
	defer cancelDial()
	// A redirect would take the signature, the cookies and then the client's hello to another address.
	client := &http.Client{Transport: s.forwardTransport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	conn, _, err := websocket.Dial(dialCtx, target.Scheme+"://"+target.Host+r.URL.RequestURI(), &websocket.DialOptions{
		HTTPClient: client, HTTPHeader: header, Subprotocols: []string{protocol},
	})
	if err != nil {
		closeConn()
		if skipped, ok := s.logLimiter.Allow("relay", time.Now()); ok {
			s.log.Warn("cannot relay a connection to the active node", "event", "http", "peer", at.Name, "err", err, "skipped", skipped)
		}
		return nil, nil
	}
	context.AfterFunc(ctx, func() { conn.CloseNow() })
	return conn, closeConn
}

// DialActiveTunnel opens a tunnel to the active node for the native client at remote. It returns nil
// if this node is active or cannot reach that one. The tunnel closes when that node is lost, when
// this one becomes active, and at EndPolls. The caller must close it once.
func (s *Server) DialActiveTunnel(remote string) io.ReadWriteCloser {
	r := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: tunnelPath}, RemoteAddr: remote}
	conn, closeConn := s.dialActive(s.pollCtx, r, tunnelProtocol)
	if conn == nil {
		return nil
	}
	return &relayedTunnel{websocket.NetConn(context.Background(), conn, websocket.MessageBinary), closeConn}
}

type relayedTunnel struct {
	io.ReadWriter
	close func()
}

func (t *relayedTunnel) Close() error {
	t.close()
	return nil
}

// nodeHeader names the node that a request about one node is meant for. Behind a round-robin proxy
// a client has no other way to choose.
const nodeHeader = "Holdfast-Node"

// forwardToNamedNode is middleware that forwards a request to the peer in its nodeHeader, in mode
// Forward. In all other cases this node responds, so the client must check the name in the response.
func (s *Server) forwardToNamedNode(next http.Handler) http.Handler {
	self := s.node.Status().Name
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := r.Header.Get(nodeHeader)
		if target := s.cfg.Peers[name]; target != nil && name != self && s.forwardsAll(r) {
			s.forwardRequest(w, r, name, target)
			return
		}
		next.ServeHTTP(w, r)
	})
}
