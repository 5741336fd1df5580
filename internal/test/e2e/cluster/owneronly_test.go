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

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// With a tokens file, a fencing token is not enough to release or extend a lock. This holds
// on every transport, after a failover, and after a restart from the journals.
func TestOwnerOnly(t *testing.T) {
	t.Parallel()
	tokens := writeTokensFile(t, map[string]string{"alice": "lock", "bob": "lock", "ops": "operate"})
	s := newCluster(t, 2, "HOLDFAST_TOKENS_FILE="+tokens, "HOLDFAST_REPLICATION=ack", "HOLDFAST_HTTP_STANDBY=forward", fastFailback)
	s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, "ops"}
	s.start()
	n1, n2 := s.nodes[0], s.nodes[1]
	token := n1.expectStatus(n1.mustDialAs("alice"), harness.Try("k", longLease), wire.StatusGranted).Token
	check := func(when string, n *node, transports ...permissionProbe) {
		t.Helper()
		for i, allowed := range transports {
			for _, c := range [][2]string{{"bob", "extend"}, {"bob", "release"}, {"ops", "extend"}, {"alice", "extend"}} {
				if got := allowed(n, c[0], c[1], token); got != (c[0] != "bob") {
					t.Fatalf("%s, transport %d: %s by %s allowed: %v", when, i, c[1], c[0], got)
				}
			}
		}
	}
	all := []permissionProbe{allowedOverNative, allowedOverHTTP, allowedOverWebSocket}
	check("at first", n1, all...)
	check("forwarded", n2, allowedOverHTTP)
	n1.kill()
	n2.awaitRole("active")
	check("after a failover", n2, all...)
	n2.kill()
	s.start()
	check("after a restart", n1, all...)
	if !allowedOverHTTP(n1, "alice", "release", token) {
		t.Error("the owner may not release")
	}
}

// writeTokensFile writes auth tokens with one scope each and returns the path. A token's secret is
// its name.
func writeTokensFile(t *testing.T, scopes map[string]string) string {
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

// authRoundTripper adds an auth token to requests that have none.
type authRoundTripper struct {
	next      http.RoundTripper
	authToken string
}

func (a authRoundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("X-Holdfast-Auth") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("X-Holdfast-Auth", a.authToken)
	}
	return a.next.RoundTrip(r)
}

func (n *node) httpClientAs(auth string) *http.Client {
	return &http.Client{Transport: authRoundTripper{n.cluster.httpClient.Transport, auth}, Timeout: harness.Timeout}
}

func (n *node) mustDialAs(auth string) *harness.Pipeline {
	nc, err := n.cluster.dial(n.t.Context(), "tcp", n.nativeAddr())
	if err != nil {
		n.t.Fatal(err)
	}
	c := harness.NewPipeline(nc, nil)
	n.t.Cleanup(c.Close)
	n.expectStatus(c, wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(auth)}, wire.StatusWelcome)
	return c
}

// permissionProbe releases or extends the key "k" over one transport. Any outcome but success or
// "not allowed" fails the test.
type permissionProbe func(n *node, auth, op string, token uint64) (allowed bool)

func allowedOverNative(n *node, auth, op string, token uint64) bool {
	ctx, cancel := context.WithTimeout(n.t.Context(), harness.Timeout)
	defer cancel()
	request, success := harness.Release("k", token), wire.StatusReleased
	if op == "extend" {
		request, success = harness.Extend("k", token, longLease), wire.StatusExtended
	}
	r, err := n.mustDialAs(auth).RoundTrip(ctx, request)
	if err != nil || r.Status != success && r.Code != wire.CodeNotAllowed {
		n.t.Fatalf("%s by %s: %+v, %v", op, auth, r, err)
	}
	return r.Status == success
}

func allowedOverHTTP(n *node, auth, op string, token uint64) bool {
	r, err := n.httpClientAs(auth).Post(fmt.Sprintf("%s/v1/%s?key=k&token=%d", n.url(), op, token), "", nil)
	if err != nil {
		n.t.Fatal(err)
	}
	r.Body.Close()
	if r.StatusCode != http.StatusOK && r.StatusCode != http.StatusForbidden {
		n.t.Fatalf("%s by %s: %s", op, auth, r.Status)
	}
	return r.StatusCode == http.StatusOK
}

func allowedOverWebSocket(n *node, auth, op string, token uint64) bool {
	ctx, cancel := context.WithTimeout(n.t.Context(), harness.Timeout)
	defer cancel()
	ws, _, err := websocket.Dial(ctx, n.url()+"/v1/ws", &websocket.DialOptions{HTTPClient: n.httpClientAs(auth), Subprotocols: []string{"holdfast.v1"}})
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
