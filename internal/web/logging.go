package web

import (
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"holdfast/internal/web/reply"
)

// statusWriter records the response status. Unwrap lets http.ResponseController reach the
// underlying writer.
type statusWriter struct {
	http.ResponseWriter
	status int // 0 until the header is written
}

func (w *statusWriter) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(b)
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// logAndRecover is middleware that recovers panics and logs each request at debug level. It omits
// the query, which may hold tokens and tickets.
func (s *Server) logAndRecover(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sw := &statusWriter{ResponseWriter: w}
		var begin time.Time // zero if the request is not logged
		if s.log.Enabled(r.Context(), slog.LevelDebug) {
			begin = time.Now()
		}
		defer func() {
			if failure := recover(); failure != nil {
				s.handlePanic(sw, r, failure)
			}
			if !begin.IsZero() {
				s.log.Debug("request", "event", "http", "method", r.Method, "path", r.URL.Path, "status", sw.status,
					"took", time.Since(begin), "remote", s.clientAddr(r))
			}
		}()
		next.ServeHTTP(sw, r)
	})
}

// handlePanic logs a handler's panic and responds with a 500. The process keeps running, because a
// bug in a view is no reason to drop every lock. For panics inside the node, see package fatal.
func (s *Server) handlePanic(w *statusWriter, r *http.Request, failure any) {
	if failure == http.ErrAbortHandler {
		panic(failure)
	}
	s.log.Error("handler panicked", "event", "panic", "method", r.Method, "path", r.URL.Path, "err", failure, "stack", string(debug.Stack()))
	if w.status != 0 {
		panic(http.ErrAbortHandler) // the response has begun: abort the connection so that the client notices
	}
	reply.Send(w, r, reply.Fail(reply.Internal, "internal error: see the node's log"))
}
