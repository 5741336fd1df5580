package web

import (
	"bufio"
	"context"
	"net"
	"net/http"

	"holdfast/internal/base/socket"
	"holdfast/internal/web/fatal"
)

// Peer connections are exempt from the connection limits: the peer list bounds their number, and a
// node that is full of clients must stay in its cluster. It must also pass its health probes, or it
// would be restarted. A connection that exceeds a limit therefore goes into a small reserve, where it
// can become a peer link or send one probe, but gets a 503 for any other request. An established peer
// link holds no slot. A forwarded request is judged by its client's address instead: a standby's
// connections need not come from the address of its link.

// routePeers is middleware that passes peer requests to Config.Replica and Config.PeerHistory
// before the Host, Origin and auth checks, because peers authenticate themselves. The server's
// timeouts do not apply once the connection is hijacked.
func (s *Server) routePeers(next http.Handler) http.Handler {
	clustered := s.cfg.Replica != nil
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, _ := r.Context().Value(connContextKey{}).(*trackedConn)
		switch {
		case clustered && r.URL.Path == s.cfg.ReplicaPath:
			defer fatal.OnPanic() // the handler calls into the node and takes its mutex
			s.cfg.Replica.ServeHTTP(&peerResponseWriter{w, c}, r)
		case c != nil && c.exceededLimit != 0 && (s.isProbe(r) || (clustered && c.mayBypassLimit(r))) && s.claimResponse(c):
			w.Header().Set("Connection", "close")
			next.ServeHTTP(w, r) // which verifies the header of a forwarded request
		case c != nil && c.exceededLimit != 0:
			s.refuseConn(w, r, r.RemoteAddr, c.exceededLimit)
		case clustered && s.cfg.PeerHistory != nil && r.URL.Path == s.cfg.PeerHistoryPath:
			s.serveHistory(w, r, c)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// historyNotSentBytes keeps a backlog out of the kernel, which would send it as fast as TCP allows.
const historyNotSentBytes = 16 << 10

// serveHistory passes a request to Config.PeerHistory. On a slow link a copy takes minutes, so it ends
// with the long polls.
func (s *Server) serveHistory(w http.ResponseWriter, r *http.Request, c *trackedConn) {
	if c != nil {
		socket.SetNotSentLowat(c.Conn, historyNotSentBytes) // best effort: it only makes heartbeats more prompt
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.pollCtx, cancel)()
	s.cfg.PeerHistory.ServeHTTP(w, r.WithContext(ctx))
}

// claimResponse keeps evict from sending a 503 for a request that is executed. It returns false if that
// has been sent already.
func (s *Server) claimResponse(c *trackedConn) bool {
	return s.cfg.TLS != nil || !c.answered.Swap(true)
}

type connContextKey struct{}

// withConn stores the connection in the context, so that handlers can find it.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	if c, ok := unwrapTLS(nc).(*trackedConn); ok {
		return context.WithValue(ctx, connContextKey{}, c)
	}
	return ctx
}

// peerResponseWriter releases the connection's slot when a peer link hijacks it.
type peerResponseWriter struct {
	http.ResponseWriter
	conn *trackedConn // nil if there are no connection limits
}

// Hijack hands the connection to the replication handler, which has authenticated the peer, and
// releases its slot. Its reads no longer wait behind those of clients.
func (w *peerResponseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil && w.conn != nil {
		w.conn.releaseSlot()
		w.conn.turnstile.Store(nil)
	}
	return nc, rw, err
}
