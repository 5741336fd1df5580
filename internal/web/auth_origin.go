package web

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// originCheck prevents CSRF: it rejects state-changing requests from untrusted origins.
type originCheck struct {
	protection *http.CrossOriginProtection
	trusted    map[string]bool
}

// newOriginCheck returns an error if a trusted origin is not of the form scheme://host[:port].
func newOriginCheck(trusted []string) (*originCheck, error) {
	c := &originCheck{http.NewCrossOriginProtection(), map[string]bool{}}
	for _, origin := range trusted {
		origin = browserOrigin(origin)
		if err := c.protection.AddTrustedOrigin(origin); err != nil {
			return nil, fmt.Errorf("HOLDFAST_TRUSTED_ORIGINS: %w", err)
		}
		c.trusted[origin] = true
	}
	return c, nil
}

var defaultPorts = map[string]int{"http": 80, "https": 443}

// browserOrigin rewrites scheme://host[:port] as a browser would: in lower case, with the shortest
// form of an IPv6 address, and without the default port. It returns other text unchanged.
func browserOrigin(origin string) string {
	u, err := url.Parse(strings.ToLower(origin))
	if err != nil || u.Host == "" || !strings.EqualFold(origin, u.Scheme+"://"+u.Host) {
		return origin
	}
	host := u.Hostname()
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() {
		host = "[" + ip.String() + "]"
	}
	if port, err := strconv.Atoi(u.Port()); err == nil && port != defaultPorts[u.Scheme] {
		host += ":" + strconv.Itoa(port)
	}
	return u.Scheme + "://" + host
}

// allowsOrigin reports whether r's Origin header is trusted or names the address that r was sent
// to. A proxy may have added the default port to Host.
func (s *Server) allowsOrigin(r *http.Request, origin string) bool {
	return s.originCheck.trusted[origin] || browserOrigin(origin) == browserOrigin(s.clientScheme(r)+"://"+r.Host)
}

// passesCSRFCheck reports whether r may be served. Without Sec-Fetch-Site, which browsers omit over
// plain HTTP to another machine, the standard library would compare only hosts, not schemes.
func (s *Server) passesCSRFCheck(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	isSafe := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	if isSafe || origin == "" || r.Header.Get("Sec-Fetch-Site") != "" {
		return s.originCheck.protection.Check(r) == nil
	}
	return s.allowsOrigin(r, origin)
}

func (s *Server) checkOrigin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, forwarded := forwardedFrom(r); forwarded || s.passesCSRFCheck(r) {
			next.ServeHTTP(w, r)
			return
		}
		reply.Send(w, r, s.rejectForeignOrigin(r))
	})
}

func (s *Server) rejectForeignOrigin(r *http.Request) *reply.Response {
	from := "another site"
	if origin := r.Header.Get("Origin"); origin != "" {
		from = strconv.Quote(origin)
	}
	s.recordDenial(r, node.Denial{Kind: node.NotAllowed, Reason: "cross-origin request from " + from})
	return reply.FailWith(reply.ForeignOrigin, "cross-origin request from "+from+" refused: add the origin to HOLDFAST_TRUSTED_ORIGINS to allow it",
		reply.Extensions{Setting: "HOLDFAST_TRUSTED_ORIGINS"})
}

// secureHeaders is middleware that sets the security headers on every response.
func secureHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setSecureHeaders(w.Header())
		next.ServeHTTP(w, r)
	})
}

// Header values, shared by all responses to avoid allocations.
var (
	contentSecurityPolicy = []string{"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
		"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"}
	noSniff    = []string{"nosniff"}
	sameOrigin = []string{"same-origin"}
)

func setSecureHeaders(h http.Header) {
	h["Content-Security-Policy"] = contentSecurityPolicy
	h["X-Content-Type-Options"] = noSniff
	h["Referrer-Policy"] = sameOrigin
	h["Cross-Origin-Resource-Policy"] = sameOrigin
}
