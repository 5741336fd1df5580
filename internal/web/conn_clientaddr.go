package web

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// socketIP returns the remote IP address of r's TCP connection.
func socketIP(r *http.Request) netip.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	return at.Addr().Unmap()
}

func (s *Server) isTrustedProxy(a netip.Addr) bool {
	for _, p := range s.cfg.TrustedProxies {
		if p.Contains(a) {
			return true
		}
	}
	return false
}

// clientAddr returns the address of r's client. That is the connection's remote address or, behind
// a trusted proxy, the last X-Forwarded-For entry that is not a trusted proxy; earlier entries can
// be forged. For a request forwarded by another node, it is the address in the signature.
func (s *Server) clientAddr(r *http.Request) string {
	if from, forwarded := forwardedFrom(r); forwarded {
		return from
	}
	if len(s.cfg.TrustedProxies) == 0 || !s.isTrustedProxy(socketIP(r)) {
		return r.RemoteAddr
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		a, err := parseForwardedAddr(strings.TrimSpace(hop))
		if err != nil {
			break
		}
		if !s.isTrustedProxy(a) {
			return a.String()
		}
	}
	return r.RemoteAddr
}

// parseForwardedAddr parses an IP address with an optional port. It drops an IPv6 zone, which is
// free text of any length and would be stored with every lock.
func parseForwardedAddr(s string) (netip.Addr, error) {
	if at, err := netip.ParseAddrPort(s); err == nil {
		return at.Addr().Unmap().WithZone(""), nil
	}
	a, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return a.Unmap().WithZone(""), err
}

// clientScheme returns the scheme that the client used, "http" or "https", honouring
// X-Forwarded-Proto from trusted proxies.
func (s *Server) clientScheme(r *http.Request) string {
	if r.TLS != nil {
		return "https"
	}
	if proto := r.Header.Get("X-Forwarded-Proto"); strings.EqualFold(proto, "https") && s.isTrustedProxy(socketIP(r)) {
		return "https"
	}
	return "http"
}
