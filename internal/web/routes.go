package web

import (
	"net/http"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// routes builds the handler of the whole port. Order matters: who may ask comes
// before what is asked, so that nobody learns from a refusal of his input what
// he may not know.
func (s *Server) routes() http.Handler {
	r := chi.NewRouter()
	r.Use(s.observe, timeBody, s.countRequest, secureHeaders, s.checkMark, s.checkHost, s.cors, s.checkOrigin)
	r.NotFound(s.notFound)
	r.MethodNotAllowed(s.methodNotAllowed(r))

	s.public(r)
	s.dashboard(r)
	r.Group(func(r chi.Router) {
		r.Use(s.authenticate)
		get(r, "/v1/discovery", handle(params.None, s.discovery))
		r.Group(func(r chi.Router) {
			r.Use(s.needs(auth.Read))
			get(r, "/v1/node", handle(params.None, s.nodeView))
			get(r, "/v1/cluster", handle(params.None, s.clusterView))
			get(r, "/metrics", noInput(s.metrics))
		})
		r.Group(func(r chi.Router) {
			r.Use(s.needs(auth.Operate), s.onlyActive)
			r.Post("/v1/admin/handoff", handle(handoffSchema, s.handoff))
			r.Post("/v1/admin/remove-member", handle(memberSchema, s.removeMember))
			r.Post("/v1/admin/force-release", handle(params.ForceRelease, s.forceRelease))
			r.Post("/v1/admin/remove-waiter", handle(params.RemoveWaiter, s.removeWaiter))
		})
		r.Group(func(r chi.Router) {
			r.Use(s.needs(auth.Lock), s.onlyActive)
			r.Post(acquirePath, s.acquire)
			r.Post("/v1/release", handle(params.Release, s.release))
			r.Post("/v1/extend", handle(params.Extend, s.extend))
			r.Post("/v1/cancel", handle(params.Cancel, s.cancel))
		})
		r.Group(func(r chi.Router) {
			r.Use(s.needs(auth.Read), s.orLocal, s.limitViews)
			get(r, "/v1/lock", handle(lockSchema, s.lockView))
			get(r, "/v1/locks", handle(listSchema, s.listing))
			get(r, "/v1/history", handle(historySchema, s.historyView))
			get(r, "/v1/hot-keys", handle(hotKeysSchema, s.hotKeysView))
			get(r, "/v1/owner", handle(ownerSchema, s.ownerView))
			get(r, "/v1/deadlocks", handle(deadlocksSchema, s.deadlocksView))
		})
	})
	return r
}

// public has what needs no authentication.
func (s *Server) public(r chi.Router) {
	get(r, "/livez", handle(healthSchema, s.health(alive)))
	get(r, "/readyz", handle(healthSchema, s.health(ready)))
	get(r, "/healthz", handle(healthSchema, s.health(ready)))
	get(r, "/active", handle(healthSchema, s.health(inRole(node.Active))))
	get(r, "/standby", handle(healthSchema, s.health(inRole(node.Standby))))
	get(r, "/v1/version", handle(params.None, s.version))
	get(r, "/v1/ws", s.webSocket) // it authenticates itself: browsers can't set headers
	get(r, "/v1/openapi.json", noInput(s.openAPI))
	get(r, "/problems/{code}", noInput(s.problemPage))
	if s.cfg.Auth != nil {
		r.Post(logoutPath, s.signOut) // also where there is no dashboard: cookies of other nodes are good for the API
	}
}

// get routes GET, and with it HEAD.
func get(r chi.Router, path string, h http.HandlerFunc) {
	r.Get(path, h)
	r.Head(path, h)
}

func (s *Server) notFound(w http.ResponseWriter, r *http.Request) {
	if s.missing != nil && wantsPage(r) {
		s.missing.ServeHTTP(w, r)
		return
	}
	reply.Send(w, r, reply.Fail(reply.NotFound, "no such path: /v1/openapi.json lists the paths"))
}

// methodNotAllowed answers for known paths; chi also calls it for methods that it
// never heard of, whatever the path.
func (s *Server) methodNotAllowed(routes chi.Routes) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var allowed []string
		for _, m := range []string{http.MethodGet, http.MethodHead, http.MethodPost} {
			if routes.Match(chi.NewRouteContext(), m, r.URL.Path) {
				allowed = append(allowed, m)
			}
		}
		if allowed == nil {
			s.notFound(w, r)
			return
		}
		list := strings.Join(allowed, ", ")
		reply.Send(w, r, reply.Fail(reply.MethodNotAllowed, "this path takes "+list).With("Allow", list))
	}
}

// handle serves an endpoint: input by its schema, then h, then the answer.
func handle[T any](takes params.Schema[T], h func(r *http.Request, in T) *reply.Response) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		in, a := takes.Read(w, r)
		if a == nil {
			a = h(r, in)
		}
		reply.Send(w, r, a)
	}
}

// timeBody bounds the time for a body, also of one that no handler reads: then
// net/http does, before it answers, to find the next request. It lifts the
// deadline once the body has been read, so that a long poll may follow.
func timeBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			// A writer without deadlines is a test's recorder; the server's has them.
			http.NewResponseController(w).SetReadDeadline(time.Now().Add(params.BodyTimeout))
		}
		next.ServeHTTP(w, r)
	})
}

// wantsPage reports whether r comes from a person in a browser. Under /v1 it never does: some
// clients, such as Java's HttpURLConnection, prefer HTML by default.
func wantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && !strings.HasPrefix(r.URL.Path+"/", "/v1/") && reply.WantsHTML(r)
}

// noInput refuses a request that has any field.
func noInput(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, refusal := params.None.Read(w, r); refusal != nil {
			reply.Send(w, r, refusal)
			return
		}
		next(w, r)
	}
}

// metrics serves what Prometheus reads.
func (s *Server) metrics(w http.ResponseWriter, r *http.Request) {
	if s.cfg.Metrics == nil {
		s.notFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	s.cfg.Metrics.ServeHTTP(w, r)
}
