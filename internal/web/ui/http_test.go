package ui_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
	"holdfast/web/static"
)

// doRequest sends a request without following redirects, and returns the response and its body.
func doRequest(t *testing.T, s *fixture, method, path string, form url.Values, header ...string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequest(method, s.url+path, strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	if form != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(body)
}

// Every page has the security headers and no-store, and contains no inline scripts or styles.
func TestSecurityHeaders(t *testing.T) {
	s := newFixture(t, withFakeData)
	s.populate()
	for _, v := range allPages(s) {
		resp, body := doRequest(t, s, "GET", v.path, nil)
		h := resp.Header
		if !strings.HasPrefix(h.Get("Content-Security-Policy"), "default-src 'none'; script-src 'self'; style-src 'self';") ||
			h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Referrer-Policy") != "same-origin" || h.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: headers %v", v.path, h)
		}
		for _, inline := range []string{"style=", "onclick=", "<style", "<script>"} {
			if strings.Contains(body, inline) {
				t.Errorf("%s has %s in it", v.path, inline)
			}
		}
	}
}

// A browser that disconnects before its page is rendered does not cause a 5xx, which would be
// logged as a server error.
func TestDisconnectedBrowserIsNotAnError(t *testing.T) {
	s := newFixture(t, withFakeData)
	s.populate()
	ctx, leave := context.WithCancel(t.Context())
	leave()
	for _, v := range allPages(s) {
		resp := httptest.NewRecorder()
		s.handler.ServeHTTP(resp, httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+v.path, nil))
		if resp.Code >= 500 {
			t.Errorf("%s: %d %s", v.path, resp.Code, resp.Body)
		}
	}
}

// browserAccept is the Accept header that Firefox sends when navigating.
const browserAccept = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

// For an unknown path, a browser gets a 404 page with a link to the overview, and API clients get
// JSON.
func TestNotFoundPage(t *testing.T) {
	s := newFixture(t, withFakeData)
	for _, path := range []string{"/locks", "/dashboard", "/static/nothing", "/ui/nothing"} {
		resp, body := doRequest(t, s, "GET", path, nil, "Accept", browserAccept)
		if resp.StatusCode != 404 || !strings.Contains(body, "This page does not exist") || !strings.Contains(body, `href="/"`) {
			t.Errorf("%s in a browser: %d %s", path, resp.StatusCode, body)
		}
	}
	const want = `{"type":"/problems/not-found","title":"Not found","status":404,"detail":"no such path: /v1/openapi.json lists the paths","code":"not-found"}` + "\n"
	for _, one := range []struct{ method, path, accept string }{
		{"GET", "/locks", "*/*"},
		{"GET", "/locks", "application/json, text/html;q=0.9"},
		{"GET", "/v1/lokcs", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"},
		{"POST", "/locks", browserAccept},
	} {
		if _, body := doRequest(t, s, one.method, one.path, nil, "Accept", one.accept); body != want {
			t.Errorf("%+v: %s", one, body)
		}
	}
}

// With auth on, an anonymous browser gets a 401 with the sign-in form, and a read-only token cannot
// force a release.
func TestUnauthenticated(t *testing.T) {
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{{Name: "alice", Hash: auth.HashOf([]byte("correct-horse")), Scope: auth.Read}})
	})
	s.hold("k", time.Hour)
	for _, path := range []string{"/", "/ui/locks", "/ui/force?key=k&token=1", "/ui/nothing", "/nothing"} {
		resp, body := doRequest(t, s, "GET", path, nil, "Accept", browserAccept)
		if resp.StatusCode != 401 || resp.Header.Get("WWW-Authenticate") == "" || !strings.Contains(body, "Sign in to Holdfast") {
			t.Errorf("%s: %d %s", path, resp.StatusCode, body)
		}
	}
	if resp, _ := doRequest(t, s, "GET", "/static/app.css", nil); resp.StatusCode != 200 {
		t.Errorf("the stylesheet: %d", resp.StatusCode)
	}
	_, body := doRequest(t, s, "GET", "/ui/lock?key=k", nil, "X-Holdfast-Auth", "correct-horse")
	if strings.Contains(body, tokenOf(s, "k")) || strings.Contains(body, "Force") || !strings.Contains(body, "signed in as alice") {
		t.Errorf("who may not operate sees %s", body)
	}
	resp, _ := doRequest(t, s, "GET", "/ui/force?key=k&token="+tokenOf(s, "k"), nil, "X-Holdfast-Auth", "correct-horse")
	if resp.StatusCode != 403 {
		t.Errorf("who may not operate gets the form: %d", resp.StatusCode)
	}
	form := url.Values{"key": {"k"}, "typed": {"k"}, "token": {tokenOf(s, "k")}, "reason": {"r"}}
	if resp, _ := doRequest(t, s, "POST", "/ui/force", form, "X-Holdfast-Auth", "correct-horse"); resp.StatusCode != 403 {
		t.Errorf("who may not operate forces: %d", resp.StatusCode)
	}
	if v, _, _ := s.node.View([]byte("k"), 1, 1); v.HoldersTotal != 1 {
		t.Error("the lock is gone")
	}
}

// Non-operators see fencing tokens on no page, not even in the grant events that are recorded while
// someone watches.
func TestTokensAreForOperators(t *testing.T) {
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{
			{Name: "alice", Hash: auth.HashOf([]byte("reads")), Scope: auth.Read | auth.Lock},
			{Name: "olga", Hash: auth.HashOf([]byte("operates")), Scope: auth.Operate},
		})
	})
	watch, err := s.node.Feed().Subscribe(feed.Filter{Traffic: true})
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Close()
	s.hold("k", time.Hour)
	for _, path := range []string{"/", "/ui/locks", "/ui/lock?key=k", "/ui/events?kind=grant&prefix=k"} {
		if _, body := doRequest(t, s, "GET", path, nil, "X-Holdfast-Auth", "reads"); strings.Contains(body, tokenOf(s, "k")) {
			t.Errorf("%s shows a token to who may not operate", path)
		}
		if _, body := doRequest(t, s, "GET", path, nil, "X-Holdfast-Auth", "operates"); path != "/" && !strings.Contains(body, tokenOf(s, "k")) {
			t.Errorf("%s does not show a token to an operator", path)
		}
	}
}

// An auth token limited to a key prefix reveals no other keys, on any URL or in the key counts, and
// cannot act on them.
func TestPrefixLimitedToken(t *testing.T) {
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{
			{Name: "some", Hash: auth.HashOf([]byte("some")), Scope: auth.Operate, Prefixes: []string{"mine/"}},
		})
	})
	watch, err := s.node.Feed().Subscribe(feed.Filter{Traffic: true})
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Close()
	s.hold("mine/1", time.Hour)
	s.hold("mine/2", time.Hour)
	for i := range 7 {
		s.hold(fmt.Sprint("secret/", i), time.Hour)
	}
	s.addWaiters("secret/1", 5, time.Minute)
	s.addWaiters("mine/1", 3, time.Minute)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("secret/6"), Token: s.tokensByKey["secret/6"]}})

	token := tokenOf(s, "secret/1")
	act := url.Values{"key": {"secret/1"}, "typed": {"secret/1"}, "token": {token}, "reason": {"r"}, "ticket": {"30303030303030303030303030303031"}}
	for _, c := range []struct {
		method, path string
		status       int
		says         string
	}{
		{"GET", "/", 200, "across all keys"},
		{"GET", "/ui/locks", 200, `<strong class="figure">2</strong>`},
		{"GET", "/ui/locks?q=secret", 200, "of 2"},
		{"GET", "/ui/locks?q=*e*&sort=waiters", 200, "mine/1"},
		{"GET", "/ui/locks?before=end&sort=owner", 200, "mine/2"},
		{"GET", "/ui/lock?key=mine%2F1", 200, "Force release"},
		{"GET", "/ui/lock?key=secret%2F1", 403, "only keys that begin with &#34;mine/&#34;"},
		{"GET", "/ui/lock?key=mine", 403, ""},
		{"GET", "/ui/events", 200, ""},
		{"GET", "/ui/events?kind=grant&prefix=", 200, ""},
		{"GET", "/ui/events?kind=grant&prefix=mine/", 200, "mine/2"},
		{"GET", "/ui/events?kind=grant&prefix=secret/", 200, "Nothing yet"},
		{"GET", "/ui/events?kind=auth", 200, "No recent events match"},
		{"GET", "/ui/clients", 403, "this request covers all keys"},
		{"GET", "/ui/node", 403, "this request covers all keys"},
		{"GET", "/ui/force?" + act.Encode(), 403, ""},
		{"GET", "/ui/remove?" + act.Encode(), 403, ""},
		{"POST", "/ui/force", 403, ""},
		{"POST", "/ui/remove", 403, ""},
	} {
		var form url.Values
		if c.method == "POST" {
			form = act
		}
		resp, body := doRequest(t, s, c.method, c.path, form, "X-Holdfast-Auth", "some")
		if resp.StatusCode != c.status || !strings.Contains(body, c.says) {
			t.Errorf("%s %s: %d, without %q in\n%s", c.method, c.path, resp.StatusCode, c.says, body)
		}
		for _, hidden := range []string{"secret/0", "secret/1<", token, "worker-5"} {
			if strings.Contains(body, hidden) && !strings.Contains(c.path, hidden) {
				t.Errorf("%s %s shows %q", c.method, c.path, hidden)
			}
		}
	}
	_, overview := doRequest(t, s, "GET", "/", nil, "X-Holdfast-Auth", "some")
	for _, want := range []string{`<dd class="value figure">2</dd><dd class="note">on 2 keys</dd>`, `<dd class="value figure">3</dd>`} {
		if !strings.Contains(overview, want) {
			t.Errorf("the overview has no %s in\n%s", want, overview)
		}
	}
	if v, _, _ := s.node.View([]byte("secret/1"), 1, 9); v.HoldersTotal != 1 || v.WaitersTotal != 5 {
		t.Errorf("something was done: %+v", v)
	}
}

// ReadOnly mode has no action forms and Off mode has no pages. The API works in either.
func TestModes(t *testing.T) {
	limited := newFixture(t, func(c *web.Config) { c.UI.Mode = ui.ReadOnly })
	limited.hold("k", time.Hour)
	form := url.Values{"key": {"k"}, "typed": {"k"}, "token": {tokenOf(limited, "k")}, "reason": {"r"}}
	for _, path := range []string{"/ui/force", "/ui/remove"} {
		if resp, _ := doRequest(t, limited, "POST", path, form); resp.StatusCode < 400 {
			t.Errorf("readonly, POST %s: %d", path, resp.StatusCode)
		}
	}
	if _, body := doRequest(t, limited, "GET", "/ui/lock?key=k", nil); strings.Contains(body, "/ui/force") || !strings.Contains(body, "read-only") {
		t.Errorf("readonly shows %s", body)
	}
	if v, _, _ := limited.node.View([]byte("k"), 1, 1); v.HoldersTotal != 1 {
		t.Error("readonly: the lock is gone")
	}
	off := newFixture(t, func(c *web.Config) { c.UI.Mode = ui.Off })
	for _, path := range []string{"/", "/ui/locks", "/static/app.css"} {
		if resp, _ := doRequest(t, off, "GET", path, nil); resp.StatusCode != 404 {
			t.Errorf("off, GET %s: %d", path, resp.StatusCode)
		}
	}
	if resp, _ := doRequest(t, off, "GET", "/v1/locks", nil); resp.StatusCode != 200 {
		t.Errorf("off, the API: %d", resp.StatusCode)
	}
}

// An invalid force-release form shows its error and changes nothing. A valid one is audited.
func TestForceReleaseFormValidation(t *testing.T) {
	var acted []ui.Action
	s := newFixture(t, func(c *web.Config) {
		c.UI.Audit = func(_ *http.Request, a ui.Action) { acted = append(acted, a) }
	})
	s.hold("k", time.Hour)
	token := tokenOf(s, "k")
	for _, c := range []struct {
		form   url.Values
		status int
		says   string
	}{
		{url.Values{}, 400, "A key must be 1 to 1024 bytes"},
		{url.Values{"key": {"k"}, "token": {"x"}, "typed": {"k"}, "reason": {"r"}}, 400, "no token"},
		{url.Values{"key": {"k"}, "token": {token}, "typed": {"K"}, "reason": {"r"}}, 400, "does not match the key"},
		{url.Values{"key": {"k"}, "token": {token}, "typed": {"k"}, "reason": {"  "}}, 400, "The reason is empty"},
		{url.Values{"key": {"k"}, "token": {token}, "typed": {"k"}, "reason": {strings.Repeat("r", 256)}}, 400, "The reason is 256 bytes long, at most 255 are allowed"},
		{url.Values{"key": {"k"}, "token": {token}, "typed": {"k"}, "reason": {"two\nlines"}}, 400, "The reason contains control character U+000A"},
		{url.Values{"key": {"k"}, "token": {"8"}, "typed": {"k"}, "reason": {"r"}}, 409, "has no record of why"},
		{url.Values{"key": {"none"}, "token": {"8"}, "typed": {"none"}, "reason": {"r"}}, 409, "no longer holds the key"},
		{url.Values{"key": {strings.Repeat("k", 20_000)}}, 400, "could not be read"},
	} {
		resp, body := doRequest(t, s, "POST", "/ui/force", c.form)
		if resp.StatusCode != c.status || !strings.Contains(body, c.says) {
			t.Errorf("%v: %d, without %q in\n%s", c.form, resp.StatusCode, c.says, body)
		}
	}
	if v, _, _ := s.node.View([]byte("k"), 1, 1); v.HoldersTotal != 1 {
		t.Error("the lock is gone")
	}
	if _, body := doRequest(t, s, "GET", "/ui/force?key=k&token=8", nil); !strings.Contains(body, "the outcome is unknown") {
		t.Errorf("an end without a record is stated as a fact:\n%s", body)
	}
	resp, _ := doRequest(t, s, "POST", "/ui/force", url.Values{"key": {"k"}, "token": {token}, "typed": {"k"}, "reason": {" incident "}})
	if to := resp.Header.Get("Location"); resp.StatusCode != 303 || to != "/ui/lock?key=k&done=forced&token="+token {
		t.Errorf("%d to %s", resp.StatusCode, to)
	}
	if n := len(acted); n != 3 || acted[n-1].Kind != "force-release" || acted[n-1].Reason != "incident" || acted[n-1].Result != "force-done" {
		t.Errorf("audited %+v", acted)
	}
	foreign, _ := doRequest(t, s, "POST", "/ui/force", url.Values{"key": {"k"}}, "Origin", "http://evil.example")
	if foreign.StatusCode != 403 {
		t.Errorf("from another origin: %d", foreign.StatusCode)
	}
}

// The theme form redirects only to paths on this site, and the theme cookie's value is validated.
func TestThemeForm(t *testing.T) {
	s := newFixture(t, nil)
	for back, want := range map[string]string{
		"/ui/locks?q=a%26b": "/ui/locks?q=a%26b", "": "/", "https://evil.example": "/", "//evil.example": "/", `/\evil.example`: "/",
		"/\t/evil.example": "/", `/./\evil.example`: "/", `/ui/locks?q=a\b`: `/ui/locks?q=a\b`,
	} {
		resp, _ := doRequest(t, s, "POST", "/ui/theme", url.Values{"theme": {"dark"}, "back": {back}})
		if to := resp.Header.Get("Location"); resp.StatusCode != 303 || to != want {
			t.Errorf("%q: %d to %q", back, resp.StatusCode, to)
		}
	}
	for cookie, want := range map[string]string{"dark": "dark", "light": "light", `"><script>`: "system"} {
		_, body := doRequest(t, s, "GET", "/ui/help", nil, "Cookie", "holdfast_theme="+cookie)
		if !strings.Contains(body, `data-theme="`+want+`"`) {
			t.Errorf("with the cookie %q the theme is not %s", cookie, want)
		}
	}
}

// The static assets total at most 60 KB compressed, and support conditional requests.
func TestStaticAssets(t *testing.T) {
	if n := static.CompressedBytes(); n > 60_000 {
		t.Errorf("%d bytes", n)
	}
	s := newFixture(t, nil)
	resp, _ := doRequest(t, s, "GET", "/static/app.js", nil)
	if resp.Header.Get("Content-Type") != "text/javascript; charset=utf-8" {
		t.Errorf("headers %v", resp.Header)
	}
	again, body := doRequest(t, s, "GET", "/static/app.js", nil, "If-None-Match", resp.Header.Get("ETag"))
	if again.StatusCode != 304 || body != "" {
		t.Errorf("asked again: %d %s", again.StatusCode, body)
	}
	if missing, _ := doRequest(t, s, "GET", "/static/static.go", nil); missing.StatusCode != 404 {
		t.Errorf("the source: %d", missing.StatusCode)
	}
}
