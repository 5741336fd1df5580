package web

import (
	"net/http"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"holdfast/internal/auth"
	"holdfast/internal/web/params"
	"holdfast/internal/web/ui"
)

// addLoginRoutes registers the sign-in page and its form handler, if auth is on.
func (s *Server) addLoginRoutes(r chi.Router, pages *ui.UI) {
	if s.cfg.Auth == nil {
		return
	}
	routeGet(r, "/ui/login", func(w http.ResponseWriter, r *http.Request) {
		pages.Login(w, r, http.StatusOK, r.URL.Query().Get("back"), "")
	})
	r.Post("/ui/login", func(w http.ResponseWriter, r *http.Request) { s.signIn(w, r, pages) })
}

func (s *Server) signIn(w http.ResponseWriter, r *http.Request, pages *ui.UI) {
	r.Body = http.MaxBytesReader(w, r.Body, params.MaxBytes)
	if err := r.ParseForm(); err != nil {
		pages.Login(w, r, http.StatusBadRequest, "", "The form could not be read.")
		return
	}
	authToken, back := strings.TrimSpace(r.PostForm.Get("token")), r.PostForm.Get("back")
	caller, errResp := s.verifyAuthToken(r, authToken)
	switch {
	case errResp != nil:
		pages.Login(w, r, errResp.Status, back, toSentence(errResp.Plain))
		return
	case !caller.Has(auth.Read):
		reason := caller.Refusal(auth.Read, "")
		s.rejectForbidden(r, caller, reason, "")
		pages.Login(w, r, http.StatusForbidden, back, toSentence(reason)+" Sign in with a token that has the read or operate scope.")
		return
	}
	http.SetCookie(w, s.newHTTPCookie(r, s.cookieName(r), s.newCookieValue(auth.IDOf([]byte(authToken)), time.Now()), int(cookieLifetime/time.Second)))
	s.log.Info("signed in", "event", "auth", "identity", caller.Name(), "remote", s.clientAddr(r))
	http.Redirect(w, r, s.cfg.BasePath+ui.SafeReturnPath(back), http.StatusSeeOther)
}

// toSentence capitalizes an error detail and adds a period.
func toSentence(detail string) string { return strings.ToUpper(detail[:1]) + detail[1:] + "." }
