package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"holdfast/internal/clientside/connenv"
)

// anyHost serves every URL from one handler, and records which secrets each origin receives.
type anyHost struct {
	client *Client

	mu       sync.Mutex
	received map[string]string // by origin: "token" or "no token", and "+login" for the extra header
}

// newAnyHost returns a client for the URL given. That node redirects to target, except for
// /v1/cluster, which names listed as the active node.
func newAnyHost(t *testing.T, given, listed, target string) *anyHost {
	h := &anyHost{received: map[string]string{}}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := map[bool]string{false: "http://", true: "https://"}[r.TLS != nil] + r.Host
		h.mu.Lock()
		h.received[origin] = max(h.received[origin], cmp.Or(r.Header.Get("X-Holdfast-Auth"), "no token")+r.Header.Get("Authorization"))
		h.mu.Unlock()
		switch {
		case origin != given:
			writeJSON(w, "{}")
		case r.URL.Path == "/v1/cluster":
			node := fmt.Sprintf(`{"name":"n2","addresses":{"http":[%q]}}`, listed)
			writeJSON(w, `{"active":`+node+`,"nodes":[`+node+`,{"name":"n1","self":true}]}`)
		default:
			http.Redirect(w, r, target+r.URL.Path, http.StatusTemporaryRedirect)
		}
	})
	servers := map[string]*httptest.Server{"http": httptest.NewServer(handler), "https": httptest.NewTLSServer(handler)}
	t.Cleanup(servers["http"].Close)
	t.Cleanup(servers["https"].Close)
	bases := []*url.URL{mustParseURL(t, given)}
	h.client = New(Config{
		Bases: bases, AuthToken: func() string { return "token" }, Route: loginRoute(bases...), TLS: connenv.TLS{Config: &tls.Config{InsecureSkipVerify: true}},
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return net.Dial("tcp", servers[ctx.Value(requestURLKey{}).(*url.URL).Scheme].Listener.Addr().String())
		},
	})
	t.Cleanup(h.client.Close)
	return h
}

// Whichever way the client learns an address, the auth token goes there only if the user gave its
// host or the cluster lists it, and never from HTTPS to plaintext. The extra headers go only to the
// URL that the user gave.
func TestWhereSecretsGo(t *testing.T) {
	const unrelated = "https://unrelated.test:1"
	type use func(ctx context.Context, c *Client, given, target url.URL)
	// The first word says how the client comes to the target, if at all.
	uses := map[string]use{
		"redirected Get":  func(ctx context.Context, c *Client, _, _ url.URL) { c.Get(ctx, "/v1/locks", nil, nil) },
		"redirected Post": func(ctx context.Context, c *Client, _, _ url.URL) { c.Post(ctx, "/v1/release", nil, nil) },
		"direct GetAt": func(ctx context.Context, c *Client, given, target url.URL) {
			c.FetchView(ctx, given)
			c.GetAt(ctx, target, "/v1/node", nil)
		},
		"direct Watch": func(ctx context.Context, c *Client, given, target url.URL) {
			c.FetchView(ctx, given)
			c.Watch(ctx, &NodeView{Base: target}, WatchFilter{})
		},
		"listed Locate": func(ctx context.Context, c *Client, _, _ url.URL) { c.Locate(ctx) },
		"listed Survey": func(ctx context.Context, c *Client, _, _ url.URL) { c.Survey(ctx) },
		"never GetAt":   func(ctx context.Context, c *Client, given, _ url.URL) { c.GetAt(ctx, given, "/v1/node", nil) },
		"never Watch": func(ctx context.Context, c *Client, given, _ url.URL) {
			c.Watch(ctx, &NodeView{Base: given}, WatchFilter{})
		},
		"never DialTunnel": func(ctx context.Context, c *Client, given, _ url.URL) { c.cfg.DialTunnel(ctx, given.String()) },
	}
	for _, c := range []struct {
		given, target   string
		listed, allowed bool
	}{
		{"https://n1.test:1", "https://n1.test:2", false, true},
		{"https://n1.test:1", "https://n2.test:1", true, true},
		{"http://n1.test:1", "http://n2.test:1", true, true},
		{"http://n1.test:1", "https://n2.test:1", true, true},
		{"https://n1.test:1", "https://n2.test:1", false, false},
		{"https://n1.test:1", "https://sub.n1.test:1", false, false},
		{"https://n1.test:1", "https://n1.test.other.test:1", false, false},
		{"https://n1.test:1", "https://unrelated.test:2", false, false}, // another port of a listed node
		{"https://n1.test:1", "http://n1.test:1", false, false},
		{"https://n1.test:1", "http://n2.test:1", true, false},
	} {
		for name, use := range uses {
			h := newAnyHost(t, c.given, map[bool]string{false: unrelated, true: c.target}[c.listed], c.target)
			use(t.Context(), h.client, *mustParseURL(t, c.given), *mustParseURL(t, c.target))
			kind, want := strings.Fields(name)[0], ""
			if c.allowed && kind != "never" && (kind != "listed" || c.listed) {
				want = "token"
			}
			h.mu.Lock()
			atGiven, atTarget := h.received[c.given], h.received[c.target]
			h.mu.Unlock()
			wantAtGiven := map[bool]string{false: "token+login", true: "no token+login"}[name == "never DialTunnel"] // the hello has the token
			if atTarget != want || atGiven != wantAtGiven {
				t.Errorf("%s, %+v: the given URL got %q, and the target %q, want %q", name, c, atGiven, atTarget, want)
			}
		}
	}
}
