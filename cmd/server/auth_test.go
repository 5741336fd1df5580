package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// tokensFile is a HOLDFAST_TOKENS_FILE for tests. Its maps are keyed by token name.
type tokensFile struct {
	path    string
	lines   map[string]string
	secrets map[string]string
}

func newTokensFile(t *testing.T) *tokensFile {
	t.Helper()
	f := &tokensFile{path: filepath.Join(t.TempDir(), "tokens"), lines: map[string]string{}, secrets: map[string]string{"nobody": "holdfast_wrong"}}
	for _, token := range []struct {
		name, scope string
		prefixes    []string
	}{{"ci", "lock", []string{"build/"}}, {"reader", "read", nil}, {"some", "read", []string{"build/"}}, {"ann", "operate", nil}, {"old", "operate", nil}} {
		var err error
		if f.secrets[token.name], f.lines[token.name], err = auth.New(token.name, []string{token.scope}, token.prefixes); err != nil {
			t.Fatal(err)
		}
	}
	f.write(t)
	return f
}

func (f *tokensFile) write(t *testing.T) {
	t.Helper()
	var all []string
	for _, line := range f.lines {
		all = append(all, line)
	}
	slices.Sort(all)
	if err := os.WriteFile(f.path, []byte(strings.Join(all, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// acquireByTransport has, for each transport, a function that acquires a key and returns the error
// message, or "" on success.
var acquireByTransport = map[string]func(t *testing.T, d *testDaemon, token, key string) (refusal string){
	"native": func(t *testing.T, d *testDaemon, token, key string) string {
		c := harness.DialRaw(t, d.nativeAddr)
		if r := c.Do(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(token)}); r.Status == wire.StatusError {
			return string(r.Message)
		}
		return string(c.Do(wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 60_000}).Message)
	},
	"HTTP": func(t *testing.T, d *testDaemon, token, key string) string {
		status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key="+url.QueryEscape(key), "X-Holdfast-Auth: "+token)
		return problemDetail(t, status, []byte(body))
	},
	"WebSocket": func(t *testing.T, d *testDaemon, token, key string) string {
		return exchangeWebSocketMessage(t, d, token, `{"op":"acquire","lease":30,"id":1,"key":"`+key+`"}`)
	},
}

// readByTransport is like acquireByTransport for a read-only request, which the native protocol
// lacks.
var readByTransport = map[string]func(t *testing.T, d *testDaemon, token, key string) (refusal string){
	"HTTP": func(t *testing.T, d *testDaemon, token, key string) string {
		status, body := httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/lock?key="+url.QueryEscape(key), "X-Holdfast-Auth: "+token)
		return problemDetail(t, status, []byte(body))
	},
	"WebSocket": func(t *testing.T, d *testDaemon, token, key string) string {
		return exchangeWebSocketMessage(t, d, token, `{"op":"watch","id":1,"types":["stats"]}`)
	},
}

func problemDetail(t *testing.T, status int, body []byte) string {
	t.Helper()
	var p struct{ Detail string }
	if err := json.Unmarshal(body, &p); err != nil || status >= 400 && p.Detail == "" {
		t.Fatalf("got the response %d %s (%v)", status, body, err)
	}
	return p.Detail
}

func dialWebSocket(t *testing.T, d *testDaemon, token string) (*websocket.Conn, *http.Response, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	ws, resp, err := websocket.Dial(ctx, "ws://"+d.httpAddr+"/v1/ws", &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{"X-Holdfast-Auth": {token}},
	})
	if err == nil {
		t.Cleanup(func() { ws.CloseNow() })
	}
	return ws, resp, err
}

// exchangeWebSocketMessage sends one message over a new WebSocket, and returns the error detail of
// the response, or "" on success.
func exchangeWebSocketMessage(t *testing.T, d *testDaemon, token, message string) string {
	t.Helper()
	ws, resp, err := dialWebSocket(t, d, token)
	if err != nil {
		var body bytes.Buffer
		if resp != nil {
			body.ReadFrom(resp.Body)
		}
		return problemDetail(t, 401, body.Bytes())
	}
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	if err := ws.Write(ctx, websocket.MessageText, []byte(message)); err != nil {
		t.Fatal(err)
	}
	_, text, err := ws.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return problemDetail(t, 200, text)
}

// Every transport rejects the same tokens with the same message, and records the rejection in the
// metrics and events.
func TestScopesOnEveryTransport(t *testing.T) {
	f := newTokensFile(t)
	d := startInProcess(t, "HOLDFAST_TOKENS_FILE="+f.path)
	for _, c := range []struct {
		who, key, acquire, read string
	}{
		{"nobody", "build/1", "unknown auth token", "unknown auth token"},
		{"ann", "any", "", ""},
		{"ci", "build/1", "", `auth token "ci" lacks the "read" scope`},
		{"ci", "deploy/1", `auth token "ci" is limited to keys starting with "build/"`, `auth token "ci" lacks the "read" scope`},
		{"reader", "build/1", `auth token "reader" lacks the "lock" scope`, ""},
	} {
		for _, kind := range []struct {
			name  string
			tries map[string]func(*testing.T, *testDaemon, string, string) string
			want  string
		}{{"acquire", acquireByTransport, c.acquire}, {"read", readByTransport, c.read}} {
			for transport, try := range kind.tries {
				before := authFailureCount(t, d, nil, f.secrets["ann"])
				key := c.key + "/" + transport
				if got := try(t, d, f.secrets[c.who], key); strings.TrimPrefix(got, "auth: ") != kind.want {
					t.Errorf("%s, %s %s over %s: %q, want %q", c.who, kind.name, c.key, transport, got, kind.want)
				}
				if counted := authFailureCount(t, d, nil, f.secrets["ann"]) != before; counted != (kind.want != "") {
					t.Errorf("%s, %s %s over %s: counted as a failure: %v", c.who, kind.name, c.key, transport, counted)
				}
			}
		}
	}
	page, _ := getPage(t, d, "/ui/events?kind=auth", nil, f.secrets["ann"])
	for _, want := range []string{"ci", "deploy/1", "lacks the &#34;lock&#34; scope", "127.0.0.1"} {
		if !strings.Contains(page, want) {
			t.Errorf("no event of a refusal has %q", want)
		}
	}
	for name, secret := range f.secrets {
		if strings.Contains(d.log.Text(), secret) || strings.Contains(page, secret) {
			t.Errorf("the token %s shows in the log or among the events", name)
		}
	}
}

// A token that is limited to key prefixes sees only the matching keys.
func TestPrefixesLimitViews(t *testing.T) {
	f := newTokensFile(t)
	d := startInProcess(t, "HOLDFAST_TOKENS_FILE="+f.path)
	for _, key := range []string{"build/1", "secret/1"} {
		if refusal := acquireByTransport["HTTP"](t, d, f.secrets["ann"], key); refusal != "" {
			t.Fatal(refusal)
		}
	}
	if page, _ := getPage(t, d, "/v1/locks", nil, f.secrets["some"]); !strings.Contains(page, "build/1") || strings.Contains(page, "secret/1") || !strings.Contains(page, `"total":1`) {
		t.Errorf("the list is %s", page)
	}
	if got := readByTransport["HTTP"](t, d, f.secrets["some"], "secret/1"); !strings.Contains(got, `starting with "build/"`) {
		t.Errorf("another key: %q", got)
	}
	if page, _ := getPage(t, d, "/ui/locks", nil, f.secrets["some"]); !strings.Contains(page, "build/1") || strings.Contains(page, "secret/1") {
		t.Errorf("the dashboard's list is %s", page)
	}
	if status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/admin/force-release?key=build/1&token=1&reason=x", "X-Holdfast-Auth: "+f.secrets["some"]); status != http.StatusForbidden {
		t.Errorf("force-release: %d %s", status, body)
	}
}

// signIn submits the dashboard's login form, and returns the HTTP client that has the session
// cookie.
func signIn(t *testing.T, d *testDaemon, token string) (*http.Client, *http.Response) {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}, Timeout: harness.Timeout}
	resp, err := browser.PostForm("http://"+d.httpAddr+"/ui/login", url.Values{"token": {token}, "back": {"/ui/locks"}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return browser, resp
}

func getStatus(t *testing.T, browser *http.Client, url string) int {
	t.Helper()
	resp, err := browser.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

// A browser can sign in and out. Its cookie does not contain the auth token and cannot be forged.
func TestDashboardSignIn(t *testing.T) {
	f := newTokensFile(t)
	d := startInProcess(t, "HOLDFAST_TOKENS_FILE="+f.path)
	home := "http://" + d.httpAddr
	for who, want := range map[string]int{"nobody": 401, "ci": 403, "some": 200, "reader": 200, "ann": 200} {
		browser, resp := signIn(t, d, f.secrets[who])
		if resp.StatusCode != want || want == 200 && resp.Request.URL.Path != "/ui/locks" {
			t.Errorf("%s signs in: %d at %s, want %d", who, resp.StatusCode, resp.Request.URL, want)
		}
		if got := getStatus(t, browser, home+"/v1/node"); (got == 200) != (want == 200) {
			t.Errorf("%s at the API: %d", who, got)
		}
	}
	browser, _ := signIn(t, d, f.secrets["ann"])
	at, _ := url.Parse(home)
	cookies := browser.Jar.Cookies(at)
	if len(cookies) != 1 || strings.Contains(cookies[0].Value, f.secrets["ann"]) {
		t.Fatalf("cookies: %v", cookies)
	}
	forged := *cookies[0]
	forged.Value = forged.Value[:20] + "AAAA" + forged.Value[24:]
	req, _ := http.NewRequest("GET", home+"/v1/node", nil)
	req.AddCookie(&forged)
	if resp, err := http.DefaultClient.Do(req); err != nil || resp.StatusCode != 401 {
		t.Errorf("a forged cookie: %v, %v", resp, err)
	} else {
		resp.Body.Close()
		http.DefaultClient.CloseIdleConnections()
	}
	// A cross-site request cannot use the cookie.
	req, _ = http.NewRequest("POST", home+"/v1/acquire?lease=30&key=k", nil)
	req.Header.Set("Origin", "http://attacker.test")
	if resp, err := browser.Do(req); err != nil || resp.StatusCode != 403 {
		t.Errorf("a foreign page: %v, %v", resp, err)
	} else {
		resp.Body.Close()
	}
	resp, err := browser.PostForm(home+"/ui/logout", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if got := getStatus(t, browser, home+"/"); got != 401 {
		t.Errorf("after signing out: %d", got)
	}
}

// Revoking a token closes its connections and browser sessions, and rejects its later requests.
func TestRevokedTokenLosesAccess(t *testing.T) {
	t.Parallel()
	f := newTokensFile(t)
	d := startProcess(t, "HOLDFAST_TOKENS_FILE="+f.path)
	old, ann := harness.Dial(t, d.nativeAddr, f.secrets["old"]), harness.Dial(t, d.nativeAddr, f.secrets["ann"])
	ws, _, err := dialWebSocket(t, d, f.secrets["old"])
	if err != nil {
		t.Fatal(err)
	}
	browser, _ := signIn(t, d, f.secrets["old"])
	if got := getStatus(t, browser, "http://"+d.httpAddr+"/"); got != 200 {
		t.Fatalf("signed in: %d", got)
	}

	delete(f.lines, "old")
	f.write(t)
	d.process.Signal(syscall.SIGHUP)
	d.awaitLog(t, "reloaded")
	if r := old.Read(); r.Code != wire.CodeUnauthenticated || !strings.Contains(string(r.Message), "revoked") || !old.AwaitClose() {
		t.Errorf("the native connection got %+v", r)
	}
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	if _, _, err := ws.Read(ctx); websocket.CloseStatus(err) != 4401 {
		t.Errorf("the WebSocket: %v", err)
	}
	if got := getStatus(t, browser, "http://"+d.httpAddr+"/"); got != 401 {
		t.Errorf("the browser: %d", got)
	}
	for transport, acquire := range acquireByTransport {
		if got := acquire(t, d, f.secrets["old"], "k"); !strings.Contains(got, "unknown auth token") {
			t.Errorf("%s: %q", transport, got)
		}
	}
	ann.MustAcquire("hers", time.Minute)
}

// A revocation needs no signal.
func TestChangedTokensFileIsReloaded(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := newTokensFile(t)
	d := startProcess(t, "HOLDFAST_TOKENS_FILE="+f.path)
	old := harness.Dial(t, d.nativeAddr, f.secrets["old"])
	delete(f.lines, "old")
	f.write(t)
	d.awaitLog(t, "tokens reloaded")
	if r := old.Read(); r.Code != wire.CodeUnauthenticated || !strings.Contains(string(r.Message), "revoked") {
		t.Errorf("the native connection got %+v", r)
	}
}

// An address that tries many wrong tokens is locked out on every transport, except for tokens that
// it has already used successfully.
func TestTokenGuessingIsLockedOut(t *testing.T) {
	f := newTokensFile(t)
	d := startInProcess(t, "HOLDFAST_TOKENS_FILE="+f.path)
	acquireByTransport["HTTP"](t, d, f.secrets["ann"], "hers")
	for i := range 20 {
		acquireByTransport["native"](t, d, strings.Repeat("x", i+1), "k")
	}
	for transport, acquire := range acquireByTransport {
		if got := acquire(t, d, f.secrets["ci"], "build/1"); !strings.Contains(got, "too many different wrong auth tokens") {
			t.Errorf("%s: %q", transport, got)
		}
		if got := acquire(t, d, f.secrets["ann"], transport); got != "" {
			t.Errorf("%s, ann: %q", transport, got)
		}
	}
	if _, resp := signIn(t, d, f.secrets["ci"]); resp.StatusCode != 429 {
		t.Errorf("signing in: %d", resp.StatusCode)
	}
}
