package web

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/internal/auth"
)

// A cookie is valid for twelve hours on every node of the cluster, as long as its auth token is. A
// modified cookie is rejected.
func TestCookieValidity(t *testing.T) {
	tokens := map[string]auth.Token{"s3cret-a": {Name: "alice", Rights: auth.Rights{Scope: auth.Read}}}
	node := func(tokens map[string]auth.Token, secrets ...string) *Server {
		cfg := Config{Auth: guardWithTokens(tokens)}
		if len(secrets) > 0 {
			cfg.Secrets = func() []string { return secrets }
		}
		return newServer(t, cfg, nil)
	}
	first, second, foreign, alone := node(tokens, "old", "new"), node(tokens, "new", "old"), node(tokens, "other"), node(tokens)
	without, behind := node(nil, "old"), node(tokens, "old")
	now := time.Now()
	cookie := first.newCookieValue(auth.IDOf([]byte("s3cret-a")), now)
	for name, c := range map[string]struct {
		at    *Server
		after time.Duration
		want  bool
	}{
		"here":                  {first, 0, true},
		"near its end":          {first, cookieLifetime - time.Second, true},
		"after it":              {first, cookieLifetime, false},
		"another node":          {second, 0, true},
		"another cluster":       {foreign, 0, false},
		"a node of its own":     {alone, 0, false},
		"the token is gone":     {without, 0, false},
		"before the new secret": {behind, 0, true},
	} {
		if got := c.at.verifyCookie(cookie, now.Add(c.after)) != nil; got != c.want {
			t.Errorf("%s: good is %v", name, got)
		}
	}
	for i := range cookie {
		forged := []byte(cookie)
		forged[i] = 'A' + (forged[i]-'A'+1)%26
		if first.verifyCookie(string(forged), now) != nil {
			t.Errorf("good although its letter %d is another: %s", i, forged)
		}
	}
	if first.verifyCookie(cookie[:len(cookie)-1], now) != nil || first.verifyCookie(cookie+"A", now) != nil || first.verifyCookie("", now) != nil {
		t.Error("good with another length")
	}
}

// A cookie is HttpOnly and SameSite=Lax. Over TLS it is also Secure and has the __Host- prefix.
func TestCookieAttributes(t *testing.T) {
	s := newServer(t, Config{Auth: guardWithTokens(nil)}, nil)
	for target, want := range map[string]string{
		"http://n1:7621/":  "holdfast_session_7621=v; Path=/; Max-Age=9; HttpOnly; SameSite=Lax",
		"http://n1/":       "holdfast_session_80=v; Path=/; Max-Age=9; HttpOnly; SameSite=Lax",
		"https://n1:7621/": "__Host-holdfast_session_7621=v; Path=/; Max-Age=9; HttpOnly; Secure; SameSite=Lax",
	} {
		r := httptest.NewRequest("GET", target, nil)
		if got := s.newHTTPCookie(r, s.cookieName(r), "v", 9).String(); got != want {
			t.Errorf("%s: %s, want %s", target, got, want)
		}
	}
}

// A session cookie counts only under a name of its scheme, and among the first eight with such a name.
func TestWhichCookieCounts(t *testing.T) {
	s := newServer(t, Config{Auth: guardWithTokens(readerTokens), Secrets: testClusterSecrets}, nil)
	value := s.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
	plain, secure := cookiePrefix+"1="+value, hostCookiePrefix+cookiePrefix+"1="+value
	invalid := cookiePrefix + "2=" + strings.Repeat("!", len(value)) + "; "
	for _, c := range []struct {
		scheme, cookies string
		counts          bool
	}{
		{"http", plain, true}, {"https", secure, true}, {"http", secure, false}, {"https", plain, false}, {"http", "other=" + value, false},
		{"http", strings.Repeat("other=x; ", 20) + strings.Repeat(invalid, maxCookiesChecked-1) + plain, true},
		{"http", strings.Repeat(invalid, maxCookiesChecked) + plain, false},
	} {
		r := httptest.NewRequest("GET", c.scheme+"://n1/", nil)
		r.Header.Set("Cookie", c.cookies)
		forwarded := c.cookies
		if c.counts {
			forwarded = cookiePrefix + "=" + value + "; " + hostCookiePrefix + cookiePrefix + "=" + value + "; " + forwarded
		}
		if counts := s.cookieCaller(r) != nil; counts != c.counts || s.forwardedCookies(r) != forwarded {
			t.Errorf("%+v: counts %t, forwarded as %s", c, counts, s.forwardedCookies(r))
		}
	}
	withoutAuth := newServer(t, Config{Secrets: testClusterSecrets}, nil)
	if got := withoutAuth.forwardedCookies(newRequest("GET", "/", "Cookie", plain)); got != plain {
		t.Errorf("without authentication it is forwarded as %s", got)
	}
}
