package web

import (
	"bytes"
	"crypto/tls"
	"net"
	"net/http"
	"syscall"

	"holdfast/internal/base/errno"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// unwrapTLS returns the connection underneath a TLS connection, or else nc itself.
func unwrapTLS(nc net.Conn) net.Conn {
	if secured, ok := nc.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return nc
}

// certExemptPaths need no client certificate, because process supervisors rarely have one for their
// probes.
var certExemptPaths = map[string]bool{"/livez": true, "/readyz": true}

// requireClientCert is middleware that rejects requests without a client certificate if mutual TLS
// is on. An invalid certificate has already failed the handshake.
func (s *Server) requireClientCert(next http.Handler) http.Handler {
	if !s.cfg.ClientCertificates {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if certExemptPaths[r.URL.Path] || (r.TLS != nil && len(r.TLS.VerifiedChains) > 0) {
			next.ServeHTTP(w, r)
			return
		}
		s.recordDenial(r, node.Denial{Kind: node.Unauthenticated, Reason: "no client certificate was presented"})
		setSecureHeaders(w.Header())
		reply.Send(w, r, reply.Fail(reply.Unauthenticated, "this node requires a client certificate (mutual TLS, HOLDFAST_TLS_CLIENT_CA), and none was presented").
			With("WWW-Authenticate", "TLS-Client-Certificate"))
	})
}

// errorLogWriter receives the lines of http.Server.ErrorLog.
type errorLogWriter struct{ *Server }

var handshakeErrorPrefix = []byte("http: TLS handshake error from ")

// Write logs one line. This is the only way that net/http reports failed TLS handshakes, so they
// are parsed out and recorded as denials.
func (l errorLogWriter) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	rest, isHandshake := bytes.CutPrefix(line, handshakeErrorPrefix)
	if !isHandshake {
		l.log.Warn(text, "event", "http")
		return len(line), nil
	}
	remote, reason, _ := bytes.Cut(bytes.TrimSpace(rest), []byte(": "))
	if isDisconnect(reason) {
		l.log.Debug("TLS handshake not finished", "event", "http", "remote", string(remote), "err", string(reason))
		return len(line), nil
	}
	l.node.Deny(l.log, node.Denial{Kind: node.HandshakeFailed, Remote: string(remote), Reason: "on the HTTP port: " + string(reason)})
	return len(line), nil
}

// isDisconnect reports whether a handshake error means only that the client closed or timed out, as
// a load balancer's TCP health check does.
func isDisconnect(reason []byte) bool {
	for _, end := range append(errno.Texts(syscall.ECONNRESET), "EOF", "i/o timeout", "use of closed network connection") {
		if bytes.HasSuffix(reason, []byte(end)) {
			return true
		}
	}
	return false
}
