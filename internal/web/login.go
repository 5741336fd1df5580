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

// signing adds the pages by which browsers sign in.
func (s *Server) signing(r chi.Router, pages *ui.UI) {
	if s.cfg.Auth == nil {
		return
	}
	get(r, "/ui/login", func(w http.ResponseWriter, r *http.Request) {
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
	given, back := strings.TrimSpace(r.PostForm.Get("token")), r.PostForm.Get("back")
	who, refusal := s.judge(r, given)
	switch {
	case refusal != nil:
		pages.Login(w, r, refusal.Status, back, sentence(refusal.Plain))
		return
	case !who.Has(auth.Read):
		why := who.Refusal(auth.Read, "")
		s.notAllowed(r, who, why, "")
		pages.Login(w, r, http.StatusForbidden, back, sentence(why)+" Sign in with a token that has the read or operate scope.")
		return
	}
	http.SetCookie(w, s.cookie(r, s.cookieName(r), s.newCookie(auth.IDOf([]byte(given)), time.Now()), int(cookieLife/time.Second)))
	s.log.Info("signed in", "event", "auth", "identity", who.Name(), "remote", s.remote(r))
	http.Redirect(w, r, s.cfg.BasePath+ui.Local(back), http.StatusSeeOther)
}

// sentence makes one of a detail.
func sentence(detail string) string { return strings.ToUpper(detail[:1]) + detail[1:] + "." }
