package web

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestBrowserOrigin(t *testing.T) {
	for origin, want := range map[string]string{
		"HTTP://A.test": "http://a.test", "http://a.test:80": "http://a.test", "https://a.test:443": "https://a.test",
		"http://a.test:443": "http://a.test:443", "https://a.test:080": "https://a.test:80",
		"http://192.0.2.1:1": "http://192.0.2.1:1", "http://[0:0::1]:80": "http://[::1]",
		"HTTP://": "HTTP://", "HTTP://a.test/": "HTTP://a.test/", "HTTP://u@a.test": "HTTP://u@a.test", "HTTP://a b": "HTTP://a b", "NULL": "NULL",
	} {
		if got := browserOrigin(origin); got != want {
			t.Errorf("%s is %s, want %s", origin, got, want)
		}
	}
}

const trustedPage = "https://trusted.test"

// A change is refused if the browser says that it comes from another site or, where the browser does
// not say, if its origin differs. Reading is always allowed, and so is what another node has checked.
func TestCSRFCheck(t *testing.T) {
	for _, c := range []struct {
		origin, site string
		allowed      bool
	}{
		{"", "", true}, {"http://localhost", "", true}, {trustedPage, "", true}, {trustedPage, "cross-site", true}, {"", "none", true},
		{"https://behind-a-proxy.test", "same-origin", true},
		{"https://localhost", "", false}, {"http://localhost:1", "", false}, {"null", "", false},
		{"", "cross-site", false}, {"http://localhost", "same-site", false},
	} {
		s := newLoggingServer(t, Config{TrustedOrigins: []string{"HTTPS://trusted.test:443"}, Secrets: testClusterSecrets})
		request := func(method string) *http.Request {
			return newRequest(method, "/missing", "Origin", c.origin, "Sec-Fetch-Site", c.site)
		}
		for _, r := range []*http.Request{request("GET"), request("HEAD"), request("OPTIONS"), asForwarded(request("POST"))} {
			s.expect(r, 404, "")
		}
		if c.allowed {
			s.expect(request("POST"), 404, "")
			s.expectLog()
			continue
		}
		reason := "cross-origin request from " + map[bool]string{false: strconv.Quote(c.origin), true: "another site"}[c.origin == ""]
		s.expect(request("POST"), 403, strings.ReplaceAll(reason, `"`, `\"`)+" refused")
		s.expectLog(`msg="not allowed" event=auth remote=192.0.2.1:1234 path=/missing err=` + strconv.Quote(reason))
	}
}

// corsHeaders returns the headers of a response that concern CORS.
func corsHeaders(h http.Header) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if short, found := strings.CutPrefix(name, "Access-Control-"); found || name == "Vary" {
			all = append(all, short+": "+strings.Join(h[name], "|"))
		}
	}
	return strings.Join(all, "; ")
}

func TestCORSHeaders(t *testing.T) {
	const (
		method    = "Access-Control-Request-Method"
		readable  = "Allow-Origin: " + trustedPage + "; Expose-Headers: Retry-After; Vary: Origin"
		preflight = "; Allow-Methods: GET, HEAD, POST; Allow-Origin: " + trustedPage + "; Expose-Headers: Retry-After; Max-Age: 600; Vary: Origin, Access-Control-Request-Headers"
	)
	s, trustsNobody := newLoggingServer(t, Config{TrustedOrigins: []string{trustedPage}, Secrets: testClusterSecrets}), newLoggingServer(t, Config{})
	for _, c := range []struct {
		at     *loggingServer
		r      *http.Request
		status int
		want   string
	}{
		{s, newRequest("GET", "/v1/version", "Origin", trustedPage), 200, readable},
		{s, newRequest("GET", "/livez", "Origin", trustedPage, method, "GET"), 200, readable},
		{s, newRequest("OPTIONS", "/v1/version", "Origin", trustedPage), 405, readable},
		{s, newRequest("GET", "/ui/missing", "Origin", trustedPage), 404, "Vary: Origin"},
		{s, newRequest("GET", "/v1/version", "Origin", "https://other.test"), 200, "Vary: Origin"},
		{s, asForwarded(newRequest("GET", "/v1/version", "Origin", trustedPage)), 200, ""},
		{s, newRequest("OPTIONS", "/v1/acquire", "Origin", trustedPage, method, "POST"), 204, "Allow-Headers: Authorization, Content-Type, X-Holdfast-Auth" + preflight},
		{s, newRequest("OPTIONS", "/v1/acquire", "Origin", trustedPage, method, "POST", "Access-Control-Request-Headers", "a"), 204, "Allow-Headers: a" + preflight},
		{s, newRequest("OPTIONS", "/v1/acquire", "Origin", "https://other.test", method, "POST"), 403, "Vary: Origin"},
		{s, newRequest("OPTIONS", "/ui/force", "Origin", trustedPage, method, "POST"), 403, "Vary: Origin"},
		{trustsNobody, newRequest("OPTIONS", "/v1/acquire", "Origin", trustedPage, method, "POST"), 405, ""},
	} {
		if got := corsHeaders(c.at.expect(c.r, c.status, "")); got != c.want {
			t.Errorf("%s %s with %v:\ngot  %s\nwant %s", c.r.Method, c.r.URL, c.r.Header, got, c.want)
		}
	}
	forwarded := http.Header{}
	if trustsNobody.setCORSHeaders(forwarded, newRequest("GET", "/v1/version")); len(forwarded) > 0 {
		t.Errorf("a standby without trusted origins adds %v", forwarded)
	}
}

// Refusals have the security headers too.
func TestSecurityHeaders(t *testing.T) {
	s := newLoggingServer(t, Config{Auth: guardWithTokens(nil)})
	for path, status := range map[string]int{"/livez": 200, "/v1/node": 401, "/missing": 404} {
		h := s.expect(newRequest("GET", path), status, "")
		expectHeader(t, h, "X-Content-Type-Options", "nosniff")
		expectHeader(t, h, "Referrer-Policy", "same-origin")
		expectHeader(t, h, "Cross-Origin-Resource-Policy", "same-origin")
		if policy := h.Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'; script-src 'self';") || !strings.Contains(policy, "frame-ancestors 'none'") {
			t.Errorf("%s has the policy %q", path, policy)
		}
	}
}
