package web

import (
	"net"
	"net/http"
	"net/netip"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// The limit on connections per address applies to clients, not to the standby or trusted proxy that
// relays them. A relay's connection serves one client after another, so it counts for each while that
// client's request or WebSocket lasts, and for no address in between.

// admitConn counts a new connection toward the limits, or returns the one that it would exceed. A
// connection from a known relay counts for no address until a request tells whose it is: after a
// failover, a standby opens one for each waiting client at once.
func (s *Server) admitConn(c *trackedConn) node.Limit {
	if from := remoteIP(c); s.cfg.AdmitAddress != nil && !s.isRelay(from) {
		release, reached := s.cfg.AdmitAddress(from)
		if reached != 0 {
			return reached
		}
		c.addressSlot.hold(release)
	}
	release, reached := s.cfg.Admit()
	if reached != 0 {
		c.addressSlot.release()
		return reached
	}
	c.slot.hold(release)
	return 0
}

func (s *Server) isRelay(a netip.Addr) bool {
	return s.isTrustedProxy(a) || (s.cfg.IsPeer != nil && s.cfg.IsPeer(a))
}

// remoteIP returns the remote IP address of nc, or the zero value if it is not TCP.
func remoteIP(nc net.Conn) netip.Addr {
	tcp, _ := nc.RemoteAddr().(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap()
}

// limitClientAddress is middleware that counts a connection for the client of its request. It follows
// checkForwardSignature.
func (s *Server) limitClientAddress(next http.Handler) http.Handler {
	if s.cfg.Admit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, ok := r.Context().Value(connContextKey{}).(*trackedConn)
		if ok && c.exceededLimit != 0 && isForExistingClaim(r) {
			c.slot.release() // or later connections could evict it from the peer reserve; the standby's own limit applies
		}
		if !ok || s.cfg.AdmitAddress == nil || (c.exceededLimit != 0 && s.isProbe(r)) {
			next.ServeHTTP(w, r)
			return
		}
		client := s.clientAddr(r)
		if _, forwarded := forwardedFrom(r); forwarded || client != r.RemoteAddr {
			c.addressSlot.release()
			defer c.addressSlot.release()
			if isForExistingClaim(r) {
				next.ServeHTTP(w, r)
				return
			}
		}
		if reached := s.admitClient(c, parseRemoteIP(client)); reached != 0 {
			if !s.isProbe(r) {
				s.refuseConn(w, r, client, reached)
				return
			}
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// admitClient counts c for client unless it counts for an address already. It takes a connection out of
// the peer reserve, from which only forwarded requests get here.
func (s *Server) admitClient(c *trackedConn, client netip.Addr) node.Limit {
	if c.addressSlot.isHeld() {
		return 0
	}
	release, reached := s.cfg.AdmitAddress(client)
	if reached != 0 {
		return reached
	}
	c.addressSlot.hold(release)
	if c.exceededLimit != 0 {
		c.slot.release()
		if release, reached = s.cfg.Admit(); reached == 0 {
			c.slot.hold(release)
		}
	}
	return reached
}

// isForExistingClaim reports whether r extends, releases, cancels or disables. Connection limits spare
// such a request if it is relayed: its client has a connection already, and it neither waits nor adds a claim.
// Otherwise the waiters at one address could keep a holder there from extending its lock.
func isForExistingClaim(r *http.Request) bool {
	return r.URL.Path == extendPath || r.URL.Path == releasePath || r.URL.Path == cancelPath || r.URL.Path == disablePath
}

// mayBypassLimit reports whether r, on a connection in the peer reserve, claims to be a standby's
// request to which the exceeded limit does not apply.
func (c *trackedConn) mayBypassLimit(r *http.Request) bool {
	return r.Header.Get(forwardedHeader) != "" && (c.exceededLimit == node.LimitAddressConnections || isForExistingClaim(r))
}

// refuseConn responds that a connection limit is reached, and closes the connection.
func (s *Server) refuseConn(w http.ResponseWriter, r *http.Request, remote string, reached node.Limit) {
	s.logConnLimit(remote, reached)
	setSecureHeaders(w.Header())
	reply.Send(w, r, connLimitResponse(reached).With("Connection", "close"))
}
