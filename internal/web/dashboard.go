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

// addDashboardRoutes registers the dashboard's pages, unless the dashboard is off.
func (s *Server) addDashboardRoutes(r chi.Router) {
	if s.cfg.UI.Mode == ui.Off {
		return
	}
	cfg := s.cfg.UI
	cfg.Node = s.node
	cfg.Caller = callerOf
	cfg.OnDenied = func(r *http.Request, reason, key string) { s.rejectForbidden(r, callerOf(r), reason, key) }
	if cfg.ActiveURL == nil {
		cfg.ActiveURL = s.activeURL
	}
	cfg.NodeURL = func(r *http.Request, m *node.Member) string {
		return s.urlForClient(r, node.ActiveNode{Name: m.Name, HTTP: m.HTTP})
	}
	cfg.ForwardsActions = func(r *http.Request) bool { return s.forwardsAll(r) && s.forwardTarget(s.activeNode()) != nil }
	cfg.RunCommand = func(r *http.Request, c locks.Command) (locks.Reply, bool) {
		return s.runCommand(callerOf(r), s.lockOrigin(r, ""), c)
	}
	cfg.CheckReason = func(text string) error {
		_, err := params.Reason(params.Text(text))
		return err
	}
	cfg.CheckDisableReason = func(text string) error {
		_, err := params.DisableReason(params.Text(text))
		return err
	}
	if cfg.Audit == nil {
		cfg.Audit = s.auditDashboardAction
	}
	pages := ui.New(cfg)
	routeGet(r, "/static/{name}", func(w http.ResponseWriter, r *http.Request) {
		if !static.Serve(w, r, chi.URLParam(r, "name")) {
			s.notFound(w, r)
		}
	})
	s.pages = pages
	s.addLoginRoutes(r, pages)
	s.notFoundPage = s.authenticatePages(pages)(http.HandlerFunc(pages.NotFound))
	r.Group(func(r chi.Router) {
		r.Use(s.authenticatePages(pages), s.forwardActions, s.confirmRoleForKeys, s.limitViews)
		pages.Routes(r)
	})
}

// forwardActions is middleware that forwards the dashboard's actions and their forms to the active
// node, in mode Forward. All other pages show this node.
func (s *Server) forwardActions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := s.activeNode()
		if target := s.forwardTarget(at); target != nil && ui.IsAction(r.URL.Path) && s.forwardsAll(r) {
			s.forwardRequest(w, r, at.Name, target)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// confirmRoleForKeys is middleware that delays the pages of keys until the node knows whether it is still
// active. If it is not, the page says so. The other pages do not wait, so that they can show why.
func (s *Server) confirmRoleForKeys(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if ui.ShowsKeys(r) {
			_, epoch := s.node.RoleAndEpoch()
			_ = s.node.Confirm(r.Context(), epoch)
		}
		next.ServeHTTP(w, r)
	})
}

// authenticatePages is like authenticate, but responds to a failure with the sign-in page instead
// of JSON.
func (s *Server) authenticatePages(pages *ui.UI) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		if s.cfg.Auth == nil {
			return next
		}
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			caller, errResp := s.identifyCaller(r)
			switch {
			case errResp != nil:
				pages.Login(w, r, errResp.Status, ui.ReturnPath(r), toSentence(errResp.Plain))
			case caller == nil:
				s.rejectAnonymous(r)
				pages.Unauthenticated(w, r)
			case !caller.Has(auth.Read):
				reason := caller.Refusal(auth.Read, "")
				s.rejectForbidden(r, caller, reason, "")
				pages.Login(w, r, http.StatusForbidden, ui.ReturnPath(r), toSentence(reason))
			default:
				next.ServeHTTP(w, withCaller(r, caller))
			}
		})
	}
}

func (s *Server) activeURL(r *http.Request) string { return s.urlForClient(r, s.activeNode()) }

// auditDashboardAction audits an operator action taken on the dashboard.
func (s *Server) auditDashboardAction(r *http.Request, a ui.Action) {
	s.audit(r, feed.Notice{Action: a.Kind, Key: a.Key, Token: a.Token, Why: a.Reason, Result: a.Result})
}
