package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/connenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNode is an HTTP server that records its requests and passes them to a handler.
type fakeNode struct {
	*httptest.Server

	mu         sync.Mutex // guards the fields below
	requests   []string   // method and URI of each request
	authTokens []string   // auth token of each request
}

// startFakeNode listens on the given loopback IP. The client treats each IP as a separate host.
func startFakeNode(t *testing.T, ip string, handler http.HandlerFunc) *fakeNode {
	t.Helper()
	n := &fakeNode{}
	l, err := net.Listen("tcp", ip+":0")
	if err != nil {
		t.Fatal(err)
	}
	n.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.mu.Lock()
		n.requests = append(n.requests, r.Method+" "+r.URL.RequestURI())
		n.authTokens = append(n.authTokens, r.Header.Get("X-Holdfast-Auth")+r.Header.Get("Authorization"))
		n.mu.Unlock()
		handler(w, r)
	}))
	n.Listener.Close()
	n.Listener = l
	n.Start()
	t.Cleanup(n.Close)
	return n
}

func (n *fakeNode) recorded() (requests, tokens string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(n.requests, ", "), strings.Join(n.authTokens, ", ")
}

func writeJSON(w http.ResponseWriter, body string) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, body)
}

func writeProblem(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"status":%d,"code":%q,"detail":"no, %s"}`, status, code, code)
}

func newTestClient(t *testing.T, activeTimeout time.Duration, bases ...string) *Client {
	t.Helper()
	cfg := Config{AuthToken: func() string { return "secret" }, Software: "test", ActiveTimeout: activeTimeout}
	for _, base := range bases {
		u, err := url.Parse(base)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Bases = append(cfg.Bases, u)
	}
	c := New(cfg)
	t.Cleanup(c.Close)
	return c
}

// redirectingHandler redirects every request to another node, except /v1/cluster, where it lists
// the address that cluster returns.
func redirectingHandler(to func() string, cluster func() string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/cluster" {
			writeJSON(w, fmt.Sprintf(`{"nodes":[{"name":"n2","addresses":{"http":[%q]}}]}`, cluster()))
			return
		}
		w.Header().Set("Location", to()+r.URL.RequestURI())
		w.WriteHeader(http.StatusTemporaryRedirect)
	}
}

// If the user configured only HTTPS, the auth token is never sent over plain HTTP.
func TestNoAuthTokenOverPlainHTTP(t *testing.T) {
	plain := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, `{}`) })
	c := newTestClient(t, 0, "https://127.0.0.1:1")
	c.LearnAddresses(&membership.View{Nodes: []membership.Peer{{Name: "n2", Addresses: membership.Addresses{HTTP: []string{plain.URL}}}}})
	base, _ := url.Parse(plain.URL)
	err := c.GetAt(t.Context(), *base, "/v1/node", nil)
	if requests, _ := plain.recorded(); err == nil || !strings.Contains(err.Error(), "in clear text") || requests != "" {
		t.Errorf("%v; asked %q", err, requests)
	}
	if _, err := c.Watch(t.Context(), &NodeView{Base: *base}, WatchFilter{}); err == nil || !strings.Contains(err.Error(), "in clear text") {
		t.Errorf("watch: %v", err)
	}
}

func TestEndlessRedirects(t *testing.T) {
	var n *fakeNode
	n = startFakeNode(t, "127.0.0.1", redirectingHandler(func() string { return n.URL }, func() string { return n.URL }))
	err := newTestClient(t, 0, n.URL).Get(t.Context(), "/v1/lock", nil, nil)
	var noActive *NoActiveError
	if requests, _ := n.recorded(); !errors.As(err, &noActive) || !noActive.AnyResponded || strings.Count(requests, "/v1/lock") != maxRedirects+1 {
		t.Errorf("%v after %s", err, requests)
	}
}

// A node that is down or knows no active node is skipped, and the node that responded is tried
// first from then on.
func TestFallsBackToAnotherAddress(t *testing.T) {
	down := startFakeNode(t, "127.0.0.1", nil)
	down.Close()
	lost := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { writeProblem(w, 503, "no-active") })
	active := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, `{}`) })
	c := newTestClient(t, 0, down.URL, lost.URL, active.URL)
	for range 2 {
		if err := c.Get(t.Context(), "/v1/lock", url.Values{"key": {"a b"}}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if requests, _ := lost.recorded(); requests != "GET /v1/lock?key=a+b" {
		t.Errorf("the standby was asked for %s", requests)
	}
}

// During a failover, nodes respond but none is active, so the client retries.
func TestWaitsForAnActiveNode(t *testing.T) {
	tries := 0
	n := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) {
		if tries++; tries < 3 {
			writeProblem(w, 503, "no-active")
			return
		}
		writeJSON(w, `{}`)
	})
	if err := newTestClient(t, time.Minute, n.URL).Post(t.Context(), "/v1/admin/handoff", nil, nil); err != nil {
		t.Error(err)
	}
	err := newTestClient(t, 0, startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { writeProblem(w, 503, "no-active") }).URL).
		Get(t.Context(), "/v1/lock", nil, nil)
	var noActive *NoActiveError
	if !errors.As(err, &noActive) || !noActive.AnyResponded || !strings.HasPrefix(err.Error(), "no node is active: http://127.0.0.1:") {
		t.Errorf("%v", err)
	}
}

// A POST with an unknown outcome is not repeated at another node: a second handoff would switch
// over again.
func TestPostIsNotRepeated(t *testing.T) {
	broken := startFakeNode(t, "127.0.0.1", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	other := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, `{}`) })
	err := newTestClient(t, time.Minute, broken.URL, other.URL).Post(t.Context(), "/v1/admin/handoff", nil, nil)
	var unsure *UnknownOutcomeError
	if requests, _ := other.recorded(); !errors.As(err, &unsure) || requests != "" {
		t.Errorf("%v; the other node was asked for %q", err, requests)
	}
}

func TestErrorResponses(t *testing.T) {
	for name, c := range map[string]struct {
		handler http.HandlerFunc
		want    string
	}{
		"a problem":    {func(w http.ResponseWriter, _ *http.Request) { writeProblem(w, 400, "bad-request") }, "no, bad-request"},
		"another page": {func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }, "is this the HTTP port of a node?"},
		"no JSON":      {func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, "{") }, "read the answer"},
	} {
		var out json.RawMessage
		if err := newTestClient(t, time.Minute, startFakeNode(t, "127.0.0.1", c.handler).URL).Get(t.Context(), "/v1/lock", nil, &out); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v; want %q", name, err, c.want)
		}
	}
}

func TestProxyWithoutANode(t *testing.T) {
	proxy := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	if _, err := newTestClient(t, 0, proxy.URL).Survey(t.Context()); err == nil || !strings.Contains(err.Error(), "reaches no active node") {
		t.Errorf("got %v", err)
	}
}

func TestPostSkipsAStoppedNode(t *testing.T) {
	active := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, `{}`) })
	stopped := startFakeNode(t, "127.0.0.1", nil)
	stopped.Close()
	if err := newTestClient(t, 0, stopped.URL, active.URL).Post(t.Context(), "/v1/admin/remove-member", nil, nil); err != nil {
		t.Error(err)
	}
}

func TestLoopbackDoesNotAllowClearTextElsewhere(t *testing.T) {
	reported := url.URL{Scheme: "http", Host: "n2:7621"}
	for _, c := range []struct {
		configured   string
		off, allowed bool
	}{{"127.0.0.1:7621", false, false}, {"127.0.0.1:7621", true, true}, {"n1:7621", false, true}} {
		api := New(Config{Bases: []*url.URL{{Scheme: "http", Host: c.configured}}, TLS: connenv.TLS{Off: c.off}, AuthToken: func() string { return "t" }})
		api.LearnAddresses(&membership.View{Nodes: []membership.Peer{{Name: "n2", Addresses: membership.Addresses{HTTP: []string{reported.String()}}}}})
		if api.isAllowed(reported) != c.allowed {
			t.Errorf("%+v: the opposite", c)
		}
	}
}

// A refusal of a repeated request may be the effect of its first try.
func TestRefusalAfterAnUnconfirmedPostIsNoVerdict(t *testing.T) {
	type step struct {
		status int
		code   string
	}
	changed := step{http.StatusConflict, "holder-changed"}
	for _, c := range []struct {
		first, then step
		unknown     bool
	}{
		{step{503, "unavailable"}, changed, true},
		{step{503, "unavailable"}, step{503, "no-active"}, true},
		{step{504, ""}, changed, true},
		{step{503, "unavailable"}, step{200, ""}, false},
		{step{503, "no-active"}, changed, false},
	} {
		next := make(chan step, 1)
		next <- c.first
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s := <-next
			next <- c.then
			w.Header().Set("Content-Type", "application/json")
			if s.code != "" {
				w.Header().Set("Content-Type", "application/problem+json")
			}
			w.WriteHeader(s.status)
			fmt.Fprintf(w, `{"status":%d,"code":%q,"detail":"text"}`, s.status, s.code)
		}))
		err := newTestClient(t, time.Second, node.URL).Post(t.Context(), "/v1/admin/force-release", nil, nil)
		node.Close()
		problem, _ := errors.AsType[*Problem](err)
		if errors.As(err, new(*UnknownOutcomeError)) != c.unknown || (c.unknown && problem.Code != c.first.code) {
			t.Errorf("%v: %v", c, err)
		}
	}
}
