package web

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"holdfast/internal/web/basepath"
	"holdfast/internal/web/reply"
)

// atRoot are the paths that probes and scrapers also find outside the base path.
var atRoot = map[string]bool{"/livez": true, "/readyz": true, "/healthz": true, "/active": true, "/standby": true, "/metrics": true}

// normalizePath removes the base path and a trailing slash, so that no handler sees either.
func (s *Server) normalizePath(next http.Handler) http.Handler {
	base := s.cfg.BasePath
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if base != "" {
			r = r.WithContext(basepath.With(r.Context(), base))
		}
		path := strings.TrimSuffix(r.URL.Path, "/")
		switch {
		case len(r.Header[markHeader]) > 0: // a peer has normalized and signed it
			path = r.URL.Path
		case base == "" || atRoot[path]:
		case strings.HasPrefix(path+"/", base+"/"):
			path = path[len(base):]
		default:
			setSecureHeaders(w.Header())
			reply.Send(w, r, reply.FailWith(reply.NotFound, "this node serves under "+base+"/", reply.Facts{Setting: "HOLDFAST_BASE_PATH"}))
			return
		}
		if path = cmp.Or(path, "/"); path != r.URL.Path {
			r = r.WithContext(r.Context()) // a shallow copy
			r.URL = &url.URL{Path: path, RawQuery: r.URL.RawQuery}
		}
		next.ServeHTTP(w, r)
	})
}
