package web

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/web/params"
	"holdfast/internal/web/ui"
)

// Only a token that may read gets a cookie. Each failure says why, and keeps the page to return to.
func TestSignIn(t *testing.T) {
	tokens := map[string]auth.Token{"r": {Name: "reader", Rights: auth.Rights{Scope: auth.Read}}, "l": {Name: "locker", Rights: auth.Rights{Scope: auth.Lock}}}
	s := newLoggingServer(t, Config{Auth: guardWithTokens(tokens), UI: ui.Config{Mode: ui.ReadOnly}})
	submit := func(form string) *http.Request {
		r := newRequest("POST", "/ui/login", "Content-Type", formType)
		r.Body = io.NopCloser(strings.NewReader(form))
		return r
	}
	const back, from = `value="/ui/help"`, "remote=192.0.2.1:1234 path=/ui/login err="
	s.expect(newRequest("GET", "/ui/login?back=/ui/help"), 200, back)
	for _, c := range []struct {
		form            string
		status          int
		problem, logged string
	}{
		{"token=r&back=%", 400, "The form could not be read.", ""},
		{"token=r&back=" + strings.Repeat("x", params.MaxBytes), 400, "The form could not be read.", ""},
		{"token=x&back=/ui/help", 401, "Unknown auth token.", `msg="authentication failed" event=auth ` + from + `"unknown auth token"`},
		{"token=l&back=/ui/help", 403, "scope. Sign in with a token that has the read or operate scope.",
			`msg="not allowed" event=auth identity=locker ` + from + `"auth token \"locker\" lacks the \"read\" scope"`},
	} {
		expectHeader(t, s.expect(submit(c.form), c.status, c.problem), "Set-Cookie", "")
		if s.expectLog(c.logged); c.status != 400 {
			s.expect(submit(c.form), c.status, back)
			s.expectLog(c.logged)
		}
	}
	for back, location := range map[string]string{"/ui/help": "/ui/help", "//other.test": "/", "https://other.test": "/", `/\other.test`: "/"} {
		h := s.expect(submit("token=+r+&back="+back), 303, "")
		expectHeader(t, h, "Location", location)
		s.expectLog(`msg="signed in" event=auth identity=reader remote=192.0.2.1:1234`)
		cookie, attributes, _ := strings.Cut(h.Get("Set-Cookie"), "; ")
		if s.expect(newRequest("GET", "/ui/help", "Cookie", cookie), 200, ""); attributes != "Path=/; Max-Age=43200; HttpOnly; SameSite=Lax" {
			t.Errorf("the cookie has %s", attributes)
		}
	}
	newLoggingServer(t, Config{UI: ui.Config{Mode: ui.ReadOnly}}).expect(newRequest("GET", "/ui/login"), 404, "")
}
