package web

import (
	"net/http"

	"github.com/go-chi/chi/v5"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/ui"
	"holdfast/web/static"
)

// dashboard adds the pages for people, if there are to be any.
func (s *Server) dashboard(r chi.Router) {
	if s.cfg.UI.Mode == ui.Off {
		return
	}
	cfg := s.cfg.UI
	cfg.Node = s.node
	cfg.Caller = caller
	cfg.Refused = func(r *http.Request, why, key string) { s.notAllowed(r, caller(r), why, key) }
	if cfg.ActiveURL == nil {
		cfg.ActiveURL = s.activeURL
	}
	cfg.NodeURL = func(r *http.Request, m *node.Member) string {
		return s.reachable(r, node.ActiveNode{Name: m.Name, HTTP: m.HTTP})
	}
	cfg.Ask = func(r *http.Request, c locks.Command) (locks.Reply, bool) {
		return s.ask(caller(r), s.source(r, ""), c)
	}
	cfg.CheckReason = func(text string) error {
		_, err := params.Reason(params.Text(text))
		return err
	}
	if cfg.Audit == nil {
		cfg.Audit = s.auditPage
	}
	pages := ui.New(cfg)
	get(r, "/static/{name}", func(w http.ResponseWriter, r *http.Request) {
		if !static.Serve(w, r, chi.URLParam(r, "name")) {
			s.notFound(w, r)
		}
	})
	s.signing(r, pages)
	s.missing = s.authenticatePages(pages)(http.HandlerFunc(pages.Missing))
	r.Group(func(r chi.Router) {
		r.Use(s.authenticatePages(pages), s.limitViews)
		pages.Routes(r)
	})
}

// authenticatePages is authenticate for browsers, which read a page.
func (s *Server) authenticatePages(pages *ui.UI) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		if s.cfg.Auth == nil {
			return next
		}
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			who, refusal := s.identify(r)
			switch {
			case refusal != nil:
				pages.Login(w, r, refusal.Status, r.URL.RequestURI(), sentence(refusal.Plain))
			case who == nil:
				s.unidentified(r)
				pages.Unauthenticated(w, r)
			case !who.Has(auth.Read):
				why := who.Refusal(auth.Read, "")
				s.notAllowed(r, who, why, "")
				pages.Login(w, r, http.StatusForbidden, r.URL.RequestURI(), sentence(why))
			default:
				next.ServeHTTP(w, withCaller(r, who))
			}
		})
	}
}

func (s *Server) activeURL(r *http.Request) string { return s.reachable(r, s.active()) }

// auditPage is audit for what an operator did on a page.
func (s *Server) auditPage(r *http.Request, a ui.Action) {
	s.audit(r, feed.Notice{Action: a.Kind, Key: a.Key, Token: a.Token, Why: a.Reason, Result: a.Result})
}
