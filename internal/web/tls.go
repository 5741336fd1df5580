package web

import (
	"bytes"
	"crypto/tls"
	"net"
	"net/http"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// inner is the connection below TLS, or nc itself.
func inner(nc net.Conn) net.Conn {
	if secured, ok := nc.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return nc
}

// uncertified is what those may ask for who show no certificate: who looks after
// processes seldom has one.
var uncertified = map[string]bool{"/livez": true, "/readyz": true}

// needCertificate refuses clients that have shown no certificate, where they need
// one. A wrong one does not come this far.
func (s *Server) needCertificate(next http.Handler) http.Handler {
	if !s.cfg.ClientCertificates {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if uncertified[r.URL.Path] || r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			next.ServeHTTP(w, r)
			return
		}
		s.deny(r, node.Denial{Kind: node.Unauthenticated, Reason: "no client certificate was presented"})
		setSecureHeaders(w.Header())
		reply.Send(w, r, reply.Fail(reply.Unauthenticated, "this node requires a client certificate (mutual TLS, HOLDFAST_TLS_CLIENT_CA), and none was presented").
			With("WWW-Authenticate", "TLS-Client-Certificate"))
	})
}

// serverLog takes the lines that net/http writes by itself.
type serverLog struct{ *Server }

var handshakeFailed = []byte("http: TLS handshake error from ")

// Write takes one line. Failed handshakes are told nowhere else.
func (l serverLog) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	rest, isHandshake := bytes.CutPrefix(line, handshakeFailed)
	if !isHandshake {
		l.log.Warn(text, "event", "http")
		return len(line), nil
	}
	remote, why, _ := bytes.Cut(bytes.TrimSpace(rest), []byte(": "))
	if wentAway(why) {
		l.log.Debug("TLS handshake not finished", "event", "http", "remote", string(remote), "err", string(why))
		return len(line), nil
	}
	l.node.Deny(l.log, node.Denial{Kind: node.HandshakeFailed, Remote: string(remote), Reason: "on the HTTP port: " + string(why)})
	return len(line), nil
}

// wentAway says whether nobody spoke any more: load balancers look whether a port
// is open in that way.
func wentAway(why []byte) bool {
	for _, end := range []string{"EOF", "i/o timeout", "connection reset by peer", "use of closed network connection"} {
		if bytes.HasSuffix(why, []byte(end)) {
			return true
		}
	}
	return false
}
