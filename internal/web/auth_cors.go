package web

import (
	"cmp"
	"net/http"
	"strings"

	"holdfast/internal/web/reply"
)

// handleCORS is middleware that lets pages of trusted origins call the API and read its responses.
// It never allows credentials: such a page sends an auth token in a header, not the dashboard's
// cookie.
func (s *Server) handleCORS(next http.Handler) http.Handler {
	if len(s.cfg.TrustedOrigins) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		s.setCORSHeaders(h, r)
		switch {
		case r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "":
			next.ServeHTTP(w, r)
		case s.allowsCORS(r): // a preflight has no auth token and must not be redirected
			h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST")
			h.Set("Access-Control-Allow-Headers", allowedHeaders(r))
			h.Set("Vary", "Origin, Access-Control-Request-Headers")
			h.Set("Access-Control-Max-Age", "600")
			w.WriteHeader(http.StatusNoContent)
		default:
			reply.Send(w, r, s.rejectForeignOrigin(r))
		}
	})
}

// allowedHeaders returns the headers that a trusted page may send: all that its preflight asks for,
// such as those of a tracing library. Any other client can send them too.
func allowedHeaders(r *http.Request) string {
	return cmp.Or(strings.Join(r.Header.Values("Access-Control-Request-Headers"), ", "), "Authorization, Content-Type, X-Holdfast-Auth")
}

func (s *Server) allowsCORS(r *http.Request) bool {
	return s.originCheck.trusted[r.Header.Get("Origin")] && (strings.HasPrefix(r.URL.Path, "/v1/") || isRootPath(r.URL.Path))
}

func (s *Server) setCORSHeaders(h http.Header, r *http.Request) {
	if _, forwarded := forwardedFrom(r); forwarded || len(s.cfg.TrustedOrigins) == 0 {
		return // a forwarded request gets them from the forwarding node
	}
	h.Set("Vary", "Origin")
	if s.allowsCORS(r) {
		h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		h.Set("Access-Control-Expose-Headers", "Retry-After")
	}
}
