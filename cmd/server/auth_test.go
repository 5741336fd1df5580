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

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/wire"
)

// tokensFile has tokens for the tests, by name.
type tokensFile struct {
	name    string
	lines   map[string]string
	secrets map[string]string
}

func newTokensFile(t *testing.T) *tokensFile {
	t.Helper()
	f := &tokensFile{name: filepath.Join(t.TempDir(), "tokens"), lines: map[string]string{}, secrets: map[string]string{"nobody": "holdfast_wrong"}}
	for _, one := range []struct {
		name, scope string
		prefixes    []string
	}{{"ci", "lock", []string{"build/"}}, {"reader", "read", nil}, {"some", "read", []string{"build/"}}, {"ann", "operate", nil}, {"old", "operate", nil}} {
		var err error
		if f.secrets[one.name], f.lines[one.name], err = auth.New(one.name, []string{one.scope}, one.prefixes); err != nil {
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
	if err := os.WriteFile(f.name, []byte(strings.Join(all, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// acquires takes a key over each transport, and returns why not.
var acquires = map[string]func(t *testing.T, d *started, token, key string) (refusal string){
	"native": func(t *testing.T, d *started, token, key string) string {
		c := connect(t, d.native)
		if r := c.do(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(token)}); r.Status == wire.StatusError {
			return string(r.Message)
		}
		return string(c.do(wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 60_000}).Message)
	},
	"HTTP": func(t *testing.T, d *started, token, key string) string {
		status, body := ask(t, "POST", "http://"+d.http+"/v1/acquire?key="+url.QueryEscape(key), "X-Holdfast-Auth: "+token)
		return detailOf(t, status, []byte(body))
	},
	"WebSocket": func(t *testing.T, d *started, token, key string) string {
		return converse(t, d, token, `{"op":"acquire","id":1,"key":"`+key+`"}`)
	},
}

// reads looks at a key over each transport that can.
var reads = map[string]func(t *testing.T, d *started, token, key string) (refusal string){
	"HTTP": func(t *testing.T, d *started, token, key string) string {
		status, body := ask(t, "GET", "http://"+d.http+"/v1/lock?key="+url.QueryEscape(key), "X-Holdfast-Auth: "+token)
		return detailOf(t, status, []byte(body))
	},
	"WebSocket": func(t *testing.T, d *started, token, key string) string {
		return converse(t, d, token, `{"op":"watch","id":1,"types":["stats"]}`)
	},
}

func detailOf(t *testing.T, status int, body []byte) string {
	t.Helper()
	var p struct{ Detail string }
	if err := json.Unmarshal(body, &p); err != nil || status >= 400 && p.Detail == "" {
		t.Fatalf("answered %d %s (%v)", status, body, err)
	}
	return p.Detail
}

func openSocket(t *testing.T, d *started, token string) (*websocket.Conn, *http.Response, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	ws, resp, err := websocket.Dial(ctx, "ws://"+d.http+"/v1/ws", &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{"X-Holdfast-Auth": {token}},
	})
	if err == nil {
		t.Cleanup(func() { ws.CloseNow() })
	}
	return ws, resp, err
}

// converse sends one message over a WebSocket, and returns what the answer refuses.
func converse(t *testing.T, d *started, token, message string) string {
	t.Helper()
	ws, resp, err := openSocket(t, d, token)
	if err != nil {
		var body bytes.Buffer
		if resp != nil {
			body.ReadFrom(resp.Body)
		}
		return detailOf(t, 401, body.Bytes())
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := ws.Write(ctx, websocket.MessageText, []byte(message)); err != nil {
		t.Fatal(err)
	}
	_, text, err := ws.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return detailOf(t, 200, text)
}

// Every transport refuses the same tokens, in the same words, and tells of it.
func TestScopesOnEveryTransport(t *testing.T) {
	f := newTokensFile(t)
	d := startHere(t, "HOLDFAST_TOKENS_FILE="+f.name)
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
			tries map[string]func(*testing.T, *started, string, string) string
			want  string
		}{{"acquire", acquires, c.acquire}, {"read", reads, c.read}} {
			for transport, try := range kind.tries {
				before := failures(t, d, nil, f.secrets["ann"])
				key := c.key + "/" + transport
				if got := try(t, d, f.secrets[c.who], key); strings.TrimPrefix(got, "auth: ") != kind.want {
					t.Errorf("%s, %s %s over %s: %q, want %q", c.who, kind.name, c.key, transport, got, kind.want)
				}
				if told := failures(t, d, nil, f.secrets["ann"]) != before; told != (kind.want != "") {
					t.Errorf("%s, %s %s over %s: counted as a failure: %v", c.who, kind.name, c.key, transport, told)
				}
			}
		}
	}
	page, _ := get(t, d, "/ui/events?kind=auth", nil, f.secrets["ann"])
	for _, want := range []string{"ci", "deploy/1", "lacks the &#34;lock&#34; scope", "127.0.0.1"} {
		if !strings.Contains(page, want) {
			t.Errorf("no event of a refusal has %q", want)
		}
	}
	for name, secret := range f.secrets {
		if strings.Contains(d.text(), secret) || strings.Contains(page, secret) {
			t.Errorf("the token %s shows in the log or among the events", name)
		}
	}
}

// A token for some keys sees those alone.
func TestPrefixesLimitViews(t *testing.T) {
	f := newTokensFile(t)
	d := startHere(t, "HOLDFAST_TOKENS_FILE="+f.name)
	for _, key := range []string{"build/1", "secret/1"} {
		if refusal := acquires["HTTP"](t, d, f.secrets["ann"], key); refusal != "" {
			t.Fatal(refusal)
		}
	}
	if page, _ := get(t, d, "/v1/locks", nil, f.secrets["some"]); !strings.Contains(page, "build/1") || strings.Contains(page, "secret/1") || !strings.Contains(page, `"total":1`) {
		t.Errorf("the list is %s", page)
	}
	if got := reads["HTTP"](t, d, f.secrets["some"], "secret/1"); !strings.Contains(got, `starting with "build/"`) {
		t.Errorf("another key: %q", got)
	}
	if page, _ := get(t, d, "/ui/locks", nil, f.secrets["some"]); !strings.Contains(page, "build/1") || strings.Contains(page, "secret/1") {
		t.Errorf("the dashboard's list is %s", page)
	}
	if status, body := ask(t, "POST", "http://"+d.http+"/v1/admin/force-release?key=build/1&token=1&reason=x", "X-Holdfast-Auth: "+f.secrets["some"]); status != http.StatusForbidden {
		t.Errorf("force-release: %d %s", status, body)
	}
}

// signIn returns a browser that has signed in.
func signIn(t *testing.T, d *started, token string) (*http.Client, *http.Response) {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	resp, err := browser.PostForm("http://"+d.http+"/ui/login", url.Values{"token": {token}, "back": {"/ui/locks"}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return browser, resp
}

func statusOf(t *testing.T, browser *http.Client, url string) int {
	t.Helper()
	resp, err := browser.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

// A browser signs in and out; its cookie is no token.
func TestSigningIn(t *testing.T) {
	f := newTokensFile(t)
	d := startHere(t, "HOLDFAST_TOKENS_FILE="+f.name)
	home := "http://" + d.http
	for who, want := range map[string]int{"nobody": 401, "ci": 403, "some": 200, "reader": 200, "ann": 200} {
		browser, resp := signIn(t, d, f.secrets[who])
		if resp.StatusCode != want || want == 200 && resp.Request.URL.Path != "/ui/locks" {
			t.Errorf("%s signs in: %d at %s, want %d", who, resp.StatusCode, resp.Request.URL, want)
		}
		if got := statusOf(t, browser, home+"/v1/node"); (got == 200) != (want == 200) {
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
	// A page of another site has no use for it.
	req, _ = http.NewRequest("POST", home+"/v1/acquire?key=k", nil)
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
	if got := statusOf(t, browser, home+"/"); got != 401 {
		t.Errorf("after signing out: %d", got)
	}
}

// A revoked token loses its connections, and what is done with it from then on.
func TestRevocation(t *testing.T) {
	t.Parallel()
	f := newTokensFile(t)
	d := startProcess(t, "HOLDFAST_TOKENS_FILE="+f.name)
	old, ann := dial(t, d.native, f.secrets["old"]), dial(t, d.native, f.secrets["ann"])
	ws, _, err := openSocket(t, d, f.secrets["old"])
	if err != nil {
		t.Fatal(err)
	}
	browser, _ := signIn(t, d, f.secrets["old"])
	if got := statusOf(t, browser, "http://"+d.http+"/"); got != 200 {
		t.Fatalf("signed in: %d", got)
	}

	delete(f.lines, "old")
	f.write(t)
	d.signal(t, syscall.SIGHUP)
	d.await(t, "reloaded")
	if r := old.read(); r.Code != wire.CodeUnauthenticated || !strings.Contains(string(r.Message), "revoked") || !old.closed() {
		t.Errorf("the native connection was told %+v", r)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, _, err := ws.Read(ctx); websocket.CloseStatus(err) != 4401 {
		t.Errorf("the WebSocket: %v", err)
	}
	if got := statusOf(t, browser, "http://"+d.http+"/"); got != 401 {
		t.Errorf("the browser: %d", got)
	}
	for transport, acquire := range acquires {
		if got := acquire(t, d, f.secrets["old"], "k"); !strings.Contains(got, "unknown auth token") {
			t.Errorf("%s: %q", transport, got)
		}
	}
	ann.acquire("hers")
}

// Who guesses is stopped on every transport at once, and who was let in before is not.
func TestGuessing(t *testing.T) {
	f := newTokensFile(t)
	d := startHere(t, "HOLDFAST_TOKENS_FILE="+f.name)
	acquires["HTTP"](t, d, f.secrets["ann"], "hers")
	for i := range 20 {
		acquires["native"](t, d, strings.Repeat("x", i+1), "k")
	}
	for transport, acquire := range acquires {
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
