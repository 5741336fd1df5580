package web

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"holdfast/internal/web/basepath"
	"holdfast/internal/web/reply"
)

var healthPaths = map[string]bool{"/livez": true, "/readyz": true, "/healthz": true, "/active": true, "/standby": true}

// isRootPath reports whether path is also served outside the base path.
func isRootPath(path string) bool { return healthPaths[path] || path == "/metrics" }

// isProbe reports whether r is a health probe. Its path need not be normalized.
func (s *Server) isProbe(r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	path := strings.TrimSuffix(r.URL.Path, "/")
	return healthPaths[path] || healthPaths[strings.TrimPrefix(path, s.cfg.BasePath)]
}

// normalizePath removes the base path and a trailing slash, so that no handler sees either.
func (s *Server) normalizePath(next http.Handler) http.Handler {
	base := s.cfg.BasePath
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if base != "" {
			r = r.WithContext(basepath.With(r.Context(), base))
		}
		path := strings.TrimSuffix(r.URL.Path, "/")
		switch {
		case len(r.Header[forwardedHeader]) > 0: // the forwarding node has already normalized and signed the path
			path = r.URL.Path
		case base == "" || isRootPath(path):
		case strings.HasPrefix(path+"/", base+"/"):
			path = path[len(base):]
		default:
			setSecureHeaders(w.Header())
			reply.Send(w, r, reply.FailWith(reply.NotFound, "this node serves under "+base+"/", reply.Extensions{Setting: "HOLDFAST_BASE_PATH"}))
			return
		}
		path = cmp.Or(path, "/")
		if path != r.URL.Path {
			r = r.WithContext(r.Context()) // a shallow copy
			r.URL = &url.URL{Path: path, RawQuery: r.URL.RawQuery}
		}
		next.ServeHTTP(w, r)
	})
}
