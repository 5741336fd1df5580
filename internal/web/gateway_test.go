package web

import (
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/internal/web/ui"
)

// serveRequest passes a request to s's handler and returns the recorded response. header holds
// name-value pairs.
func serveRequest(s *Server, method, target, body string, header ...string) *httptest.ResponseRecorder {
	rec, r := httptest.NewRecorder(), httptest.NewRequest(method, target, strings.NewReader(body))
	r.Host = "localhost:7621"
	for field := range slices.Chunk(header, 2) {
		r.Header.Set(field[0], field[1])
	}
	s.Handler().ServeHTTP(rec, r)
	return rec
}

func TestCORSIsForExactOrigins(t *testing.T) {
	const app = "https://app.test"
	s := newServer(t, Config{TrustedOrigins: []string{app}, Auth: auth.NewGuard(nil)}, nil)
	for _, origin := range []string{app, app + ".other.test", app + ":8443", "http://app.test", "https://x.app.test", "null", "*"} {
		allowed, statuses := "", map[string]int{"OPTIONS": 403, "POST": 403, "GET": 405}
		if origin == app {
			allowed, statuses = app, map[string]int{"OPTIONS": 204, "POST": 401, "GET": 405}
		}
		for method, status := range statuses {
			rec := serveRequest(s, method, "/v1/acquire", "", "Origin", origin, "Access-Control-Request-Method", "POST")
			h := rec.Header()
			if rec.Code != status || h.Get("Access-Control-Allow-Origin") != allowed || !strings.HasPrefix(h.Get("Vary"), "Origin") || h.Get("Access-Control-Allow-Credentials") != "" {
				t.Errorf("%s from %s: %d %v", method, origin, rec.Code, h)
			}
		}
	}
}

func TestCORSAllowsRequestedHeaders(t *testing.T) {
	const app, asked = "https://app.test", "content-type,traceparent"
	s := newServer(t, Config{TrustedOrigins: []string{app}}, nil)
	for origin, want := range map[string]string{app: asked, "https://other.test": ""} {
		h := serveRequest(s, "OPTIONS", "/v1/acquire", "", "Origin", origin, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", asked).Header()
		if got := h.Get("Access-Control-Allow-Headers"); got != want {
			t.Errorf("%s may send %q", origin, got)
		}
	}
}

func TestOriginsMatchAsBrowsersWriteThem(t *testing.T) {
	for _, c := range []struct {
		trusted, host, origin string
		want                  int
	}{
		{"https://App.test:443", "localhost", "https://app.test", 200},
		{"http://app.test:80", "localhost", "http://app.test", 200},
		{"http://app.test:08080", "localhost", "http://app.test:8080", 200},
		{"http://[0:0:0:0:0:0:0:1]:8000", "localhost", "http://[::1]:8000", 200},
		{"https://app.test:80", "localhost", "https://app.test", 403},
		{"http://app.test:443", "localhost", "https://app.test", 403},
		{"https://app.test", "LOCALHOST:80", "http://localhost", 200},
		{"https://app.test", "localhost:443", "https://localhost", 403},
		{"https://app.test", "localhost:7621", "http://localhost", 403},
	} {
		r := httptest.NewRequest("POST", "http://"+c.host+"/v1/acquire?lease=30&key=k", nil)
		r.Header.Set("Origin", c.origin)
		rec := httptest.NewRecorder()
		s := newServer(t, Config{TrustedOrigins: []string{c.trusted}}, nil)
		if s.Handler().ServeHTTP(rec, r); rec.Code != c.want {
			t.Errorf("%v: %d", c, rec.Code)
		}
		if refusal := s.checkSocketOrigin(r); (refusal == nil) != (c.want == 200) {
			t.Errorf("%v: a WebSocket handshake gets %v", c, refusal)
		}
	}
}

func TestBasePath(t *testing.T) {
	s := newServer(t, Config{BasePath: "/locks", UI: ui.Config{Mode: ui.Full}}, nil)
	for target, want := range map[string]int{
		"/locks": 200, "/locks/": 200, "/locks/v1/node": 200, "/locks/v1/node/": 200, "/locks/readyz": 200, "/readyz": 200, "/active": 200,
		"/": 404, "/v1/node": 404, "/locksv1/node": 404, "/locks/locks/v1/node": 404, "/ui/locks": 404,
	} {
		if got := serveRequest(s, "GET", target, "").Code; got != want {
			t.Errorf("%s: %d, want %d", target, got, want)
		}
	}
	if got := serveRequest(s, "GET", "/v1/node", "", forwardedHeader, "unsigned").Code; got != 401 {
		t.Errorf("an unsigned request at the root: %d", got)
	}
	s.activeNode = func() node.ActiveNode { return node.ActiveNode{Name: "n2", HTTP: []string{"http://n2:7621"}} }
	for target, want := range map[string]string{
		"/locks/v1/openapi.json": `"servers": [{"url": "/locks"}]`,
		"/locks/v1/cluster":      `"http":["http://n2:7621/locks"]`,
		"/locks/v1/lock?key=%2F": `"location":"http://n2:7621/locks/v1/lock?key=%2F"`,
		"/locks/v1/none":         `"type":"/locks/problems/not-found"`,
		"/locks/ui":              `href="/locks/"`,
	} {
		if got := serveRequest(s, "GET", target, "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: no %s in %.500s", target, want, got)
		}
	}
}

// Every URL on every page reachable from the overview is under the base path.
func TestDashboardUnderBasePath(t *testing.T) {
	s := newServer(t, Config{BasePath: "/a/b", UI: ui.Config{Mode: ui.Full}, Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}, nil)
	serveRequest(s, "POST", "/a/b/v1/acquire?lease=30&key=k", "")
	serveRequest(s, "POST", "/a/b/v1/acquire?lease=30&key=k&poll=0", "")
	address := regexp.MustCompile(`(href|src|action)="(?:http://[^/"]+)?([^"#]*)"`)
	seen := map[string]bool{}
	for todo := []string{"/a/b/"}; len(todo) > 0; todo = todo[1:] {
		rec := serveRequest(s, "GET", todo[0], "")
		if rec.Code != 200 {
			t.Errorf("%s: %d", todo[0], rec.Code)
		}
		for _, m := range address.FindAllStringSubmatch(rec.Body.String(), -1) {
			if path, _, _ := strings.Cut(m[2], "?"); !strings.HasPrefix(path+"/", "/a/b/") {
				t.Errorf("%s has %s: use href(ctx, …) in the template", todo[0], m[0])
			} else if m[1] != "action" && !seen[path] {
				seen[path], todo = true, append(todo, html.UnescapeString(m[2]))
			}
		}
	}
	if !seen["/a/b/ui/force"] || !seen["/a/b/static/app.js"] {
		t.Errorf("visited only %v", seen)
	}
}

// Under a base path the cookie uses the __Secure- prefix, because browsers reject a __Host- cookie
// whose path is not the root.
func TestSecureCookieUnderBasePath(t *testing.T) {
	cfg, _ := parseScriptConfig(t, []string{"auth"}, nil)
	cfg.BasePath, cfg.UI.Mode = "/locks", ui.Full
	s := newServer(t, cfg, nil)
	const base = "https://localhost:7621/locks"
	rec := serveRequest(s, "POST", base+"/ui/login", "token=s3cret-a&back=/ui/help", "Content-Type", "application/x-www-form-urlencoded")
	c := rec.Result().Cookies()[0]
	if c.Path != "/locks" || !strings.HasPrefix(c.Name, "__Secure-") || rec.Header().Get("Location") != "/locks/ui/help" {
		t.Fatal(rec.Header())
	}
	for _, want := range []int{200, 401} {
		if got := serveRequest(s, "GET", base+"/v1/node", "", "Cookie", c.Name+"="+c.Value).Code; got != want {
			t.Errorf("status %d, want %d", got, want)
		}
		if to := serveRequest(s, "POST", base+"/ui/logout", "", "Cookie", c.Name+"="+c.Value).Header().Get("Location"); to != "/locks/ui/login" {
			t.Errorf("redirected to %q", to)
		}
	}
}

func TestMaxWait(t *testing.T) {
	const ticket = "&ticket=0000000000000000000000000000000a"
	for _, c := range []struct {
		limit         time.Duration
		query, accept string
		seconds       time.Duration
		status        string
		hint          bool
	}{
		{0, "&wait=300", "*/*", 50, "409", true},
		{0, "", "text/plain", 50, "409", true},
		{0, ticket, "text/plain", 50, "409", true},
		{0, "&wait=50", "*/*", 50, "409", false},
		{0, "&poll=3", "text/plain", 3, "409", false},
		{0, "&poll=51", "*/*", 0, "400", true},
		{10 * time.Minute, "&wait=300", "*/*", 300, "409", false},
		{10 * time.Minute, "&poll=500", "*/*", 500, "202", false},
		{10 * time.Second, ticket, "*/*", 10, "409", true},
		{0, ticket + "&wait=300", "*/*", 50, "409", true},
		{10 * time.Second, ticket + "&poll=10", "*/*", 10, "202", false},
		{10 * time.Second, "&poll=25", "*/*", 10, "202", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newForwardingPair(t, Config{MaxWait: c.limit}, Config{MaxWait: c.limit})
			defer p.active.shutdown()
			defer p.pipeServer.shutdown()
			serveRequest(p.active.server, "POST", "/v1/acquire?key=k&lease=1h", "")
			begin := time.Now()
			got := p.dial("POST /v1/acquire?lease=30&key=k" + c.query + " HTTP/1.1\r\nHost: localhost\r\nAccept: " + c.accept + "\r\n\r\n").readResponse()
			if took := time.Since(begin); took != c.seconds*time.Second || got[:3] != c.status || strings.Contains(got, "HOLDFAST_HTTP_MAX_WAIT") != c.hint {
				t.Errorf("%+v: after %v: %s", c, took, got)
			}
		})
	}
}
