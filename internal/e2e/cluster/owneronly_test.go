//go:build linux

package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"holdfast/wire"
)

// With HOLDFAST_OWNER_ONLY a fencing token alone releases and extends nothing, on any
// transport, also after a failover and after a restart from the journals.
func TestOwnerOnly(t *testing.T) {
	tokens := tokensFile(t, map[string]string{"alice": "lock", "bob": "lock", "ops": "operate"})
	s := newSet(t, 2, "HOLDFAST_OWNER_ONLY=true", "HOLDFAST_TOKENS_FILE="+tokens, "HOLDFAST_REPLICATION=ack", "HOLDFAST_HTTP_STANDBY=forward", quick)
	s.http.Transport = authorized{s.http.Transport, "ops"}
	journaled(t, s)
	s.start()
	one, two := s.nodes[0], s.nodes[1]
	token := one.done(one.mustAs("alice"), try("k", longHold), wire.StatusGranted).Token
	check := func(when string, n *node, transports ...transport) {
		t.Helper()
		for i, allowed := range transports {
			for _, c := range [][2]string{{"bob", "extend"}, {"bob", "release"}, {"ops", "extend"}, {"alice", "extend"}} {
				if got := allowed(n, c[0], c[1], token); got != (c[0] != "bob") {
					t.Fatalf("%s, transport %d: %s by %s allowed: %v", when, i, c[1], c[0], got)
				}
			}
		}
	}
	all := []transport{overNative, overHTTP, overWebSocket}
	check("at first", one, all...)
	check("forwarded", two, overHTTP)
	one.kill()
	two.awaitRole("active")
	check("after a failover", two, all...)
	two.kill()
	s.start()
	check("after a restart", one, all...)
	if !overHTTP(one, "alice", "release", token) {
		t.Error("the owner may not release")
	}
}

// tokensFile writes auth tokens with one scope each. A token's secret is its name.
func tokensFile(t *testing.T, scopes map[string]string) string {
	var text []byte
	for name, scope := range scopes {
		text = fmt.Appendf(text, `{"name":%q,"scopes":[%q],"sha256":"%x"}`+"\n", name, scope, sha256.Sum256([]byte(name)))
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// authorized adds an auth token to requests that have none.
type authorized struct {
	next http.RoundTripper
	auth string
}

func (a authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("X-Holdfast-Auth") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("X-Holdfast-Auth", a.auth)
	}
	return a.next.RoundTrip(r)
}

func (n *node) httpAs(auth string) *http.Client {
	return &http.Client{Transport: authorized{n.set.http.Transport, auth}, Timeout: patience}
}

func (n *node) mustAs(auth string) *conn {
	nc, err := n.set.dial(n.t.Context(), "tcp", n.native())
	if err != nil {
		n.t.Fatal(err)
	}
	c := newConn(nc, nil)
	n.t.Cleanup(c.close)
	n.done(c, wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(auth)}, wire.StatusWelcome)
	return c
}

// transport releases or extends the key "k". Any outcome but success or "not allowed" fails the test.
type transport func(n *node, auth, op string, token uint64) (allowed bool)

func overNative(n *node, auth, op string, token uint64) bool {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	request, success := release("k", token), wire.StatusReleased
	if op == "extend" {
		request, success = extend("k", token, longHold), wire.StatusExtended
	}
	r, err := n.mustAs(auth).ask(ctx, request)
	if err != nil || r.Status != success && r.Code != wire.CodeNotAllowed {
		n.t.Fatalf("%s by %s: %+v, %v", op, auth, r, err)
	}
	return r.Status == success
}

func overHTTP(n *node, auth, op string, token uint64) bool {
	r, err := n.httpAs(auth).Post(fmt.Sprintf("%s/v1/%s?key=k&token=%d", n.url(), op, token), "", nil)
	if err != nil {
		n.t.Fatal(err)
	}
	r.Body.Close()
	if r.StatusCode != http.StatusOK && r.StatusCode != http.StatusForbidden {
		n.t.Fatalf("%s by %s: %s", op, auth, r.Status)
	}
	return r.StatusCode == http.StatusOK
}

func overWebSocket(n *node, auth, op string, token uint64) bool {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	ws, _, err := websocket.Dial(ctx, n.url()+"/v1/ws", &websocket.DialOptions{HTTPClient: n.httpAs(auth), Subprotocols: []string{"holdfast.v1"}})
	if err != nil {
		n.t.Fatal(err)
	}
	defer ws.CloseNow()
	var r struct {
		ID           int
		Status, Code string
	}
	err = wsjson.Write(ctx, ws, map[string]any{"op": op, "id": 1, "key": "k", "token": token})
	for err == nil && r.ID != 1 {
		err = wsjson.Read(ctx, ws, &r)
	}
	success := r.Status == "released" || r.Status == "extended"
	if err != nil || !success && r.Code != "not-allowed" {
		n.t.Fatalf("%s by %s: %+v, %v", op, auth, r, err)
	}
	return success
}
