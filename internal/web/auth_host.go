package web

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"holdfast/internal/web/reply"
)

// hostAllowlist prevents DNS rebinding. An attacker's page can point its own host name at this node
// and so become same-origin with the API, but the Host header still carries that name. With auth on
// the page has no auth token, so the check is skipped.
type hostAllowlist struct {
	allowAll bool
	names    map[string]bool
}

func newHostAllowlist(own, allowed []string) hostAllowlist {
	c := hostAllowlist{names: map[string]bool{"localhost": true}}
	for _, name := range append(append([]string(nil), own...), allowed...) {
		c.allowAll = c.allowAll || name == "*"
		c.names[normalizeHost(name)] = true
	}
	return c
}

// allows reports whether a Host header is acceptable. An empty one is: only HTTP/1.0 omits it, and
// no browser uses that.
func (c hostAllowlist) allows(host string) bool {
	if c.allowAll || host == "" {
		return true
	}
	name := normalizeHost(host)
	if c.names[name] {
		return true
	}
	_, err := netip.ParseAddr(name)
	return err == nil
}

// normalizeHost lowercases host and strips its port, IPv6 brackets and trailing dot.
func normalizeHost(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

func (s *Server) checkHost(next http.Handler) http.Handler {
	if s.cfg.Auth != nil {
		return next
	}
	check := newHostAllowlist(s.cfg.Hosts, s.cfg.AllowedHosts)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, forwarded := forwardedFrom(r); forwarded || check.allows(r.Host) {
			next.ServeHTTP(w, r)
			return
		}
		reply.Send(w, r, reply.FailWith(reply.UnknownHost,
			fmt.Sprintf("unknown host %q: use an IP address or localhost, or add the name to HOLDFAST_ALLOWED_HOSTS", r.Host),
			reply.Extensions{Setting: "HOLDFAST_ALLOWED_HOSTS"}))
	})
}
