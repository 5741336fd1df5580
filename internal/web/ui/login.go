package ui

import (
	"net/http"
	"strings"
	"unicode"
)

// Login renders the sign-in form. back is the URL to open after signing in, and problem, if not
// empty, says why the last attempt failed.
func (u *UI) Login(w http.ResponseWriter, r *http.Request, status int, back, problem string) {
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="holdfast"`)
	}
	writePage(w, r, status, loginView(themeOf(r), SafeReturnPath(back), problem))
}

// Unauthenticated responds with a 401 and the sign-in form, which returns to the requested page
// afterwards.
func (u *UI) Unauthenticated(w http.ResponseWriter, r *http.Request) {
	u.Login(w, r, http.StatusUnauthorized, ReturnPath(r), "")
}

// ReturnPath returns the page to open after a sign-in that has interrupted r. For an action it is the
// key's page, because the key may have changed meanwhile.
func ReturnPath(r *http.Request) string {
	switch key := r.URL.Query().Get("key"); {
	case IsAction(r.URL.Path) && key != "":
		return keyURL(key)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return r.URL.RequestURI()
	}
	return "/"
}

// SafeReturnPath prevents open redirects: it returns back if that is a path on this site, and
// otherwise "/".
//
// Browsers treat a backslash as a slash and ignore tabs and line breaks, so a path that contains
// them could turn into "//host".
func SafeReturnPath(back string) string {
	path, _, _ := strings.Cut(back, "?")
	if !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "//") || strings.Contains(path, `\`) || strings.ContainsFunc(back, unicode.IsControl) {
		return "/"
	}
	return back
}
