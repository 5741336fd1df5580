package web

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/internal/web/webtest"
)

var readerTokens = map[string]auth.Token{"s3cret-a": {Name: "alice", Rights: auth.Rights{Scope: auth.Read}}}

// requestWithCookie returns the text of a request with a session cookie.
func requestWithCookie(method, path, cookie string) string {
	return method + " " + path + " HTTP/1.1\r\nHost: localhost\r\nCookie: " + cookiePrefix + "7621=" + cookie + "\r\n\r\n"
}

func (p *pipeServer) requestAndExpect(request, part string) {
	p.t.Helper()
	c := p.dial(request)
	defer c.Close()
	p.wantResponse(c, part)
}

// Signing out on one node revokes the cookie on all nodes and closes its WebSockets. Another
// session with the same auth token stays valid.
func TestSigningOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceToTokenClock()
		var log strings.Builder
		p := newForwardingPair(t, Config{Auth: guardWithTokens(readerTokens), Log: slog.New(slog.NewTextHandler(&log, nil))}, Config{Auth: guardWithTokens(readerTokens)})
		defer p.shutdown()
		for _, at := range []*pipeServer{p.pipeServer, p.active} {
			at.server.httpServer.Handler = at.server.Handler() // skip the OpenAPI check, which does not cover the dashboard
		}
		n2 := node.Member{Name: "n2", HTTP: []string{"http://n2:7621"}}
		p.server.members = func() []node.Member { return []node.Member{{Name: "n1", Self: true}, n2} }
		token := auth.IDOf([]byte("s3cret-a"))
		cookie, other := p.server.newCookieValue(token, time.Now()), p.server.newCookieValue(token, time.Now())
		ws, _ := webtest.DialSocket(t, p.active.dialPipe, func(o *websocket.DialOptions) {
			o.HTTPHeader = http.Header{"Cookie": {cookiePrefix + "7621=" + cookie}}
		})
		defer ws.CloseNow()
		for _, at := range []*pipeServer{p.pipeServer, p.active} {
			at.requestAndExpect(requestWithCookie("GET", "/v1/node", cookie), "200 ")
		}

		p.requestAndExpect(requestWithCookie("POST", logoutPath, cookie), "303 ")
		for _, at := range []*pipeServer{p.pipeServer, p.active} {
			at.requestAndExpect(requestWithCookie("GET", "/v1/node", cookie), "401 ")
			at.requestAndExpect(requestWithCookie("GET", "/v1/node", other), "200 ")
		}
		if _, err := webtest.ReadUntil(ws, "nothing"); websocket.CloseStatus(err) != 4401 || !strings.Contains(err.Error(), "signed out") {
			t.Errorf("the WebSocket ended with %v", err)
		}

		p.server.cfg.Peers["n2"].Host = "n3:7621" // an unreachable address
		p.requestAndExpect(requestWithCookie("POST", logoutPath, other), "303 ")
		if text := log.String(); strings.Count(text, "did not reach") != 1 || !strings.Contains(text, "node=n2") || strings.Contains(text, other) {
			t.Errorf("logged %s", text)
		}
	})
}

// The revocation list is limited in size. Cookies issued before the process started, or before the
// list overflowed, are rejected.
func TestRevocationListIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceToTokenClock()
		s := newServer(t, Config{Auth: guardWithTokens(readerTokens)}, nil)
		now := time.Now()
		begin := func(after time.Duration) *loginSession {
			return s.verifyCookie(s.newCookieValue(auth.IDOf([]byte("s3cret-a")), now.Add(after)), now.Add(after))
		}
		if begin(-time.Second) != nil {
			t.Error("a cookie from before the start is good")
		}
		for range maxRevocations {
			s.revocations.add(begin(0), now)
		}
		later := now.Add(cookieLifetime)
		s.revocations.add(begin(time.Hour), later)
		if n := len(s.revocations.issuedAt); n != 1 || begin(time.Hour) == nil {
			t.Errorf("%d are remembered, those whose cookies have ended by themselves among them", n)
		}
		stays := begin(time.Hour)
		for range maxRevocations {
			s.revocations.add(begin(time.Hour), now.Add(time.Hour))
		}
		if n := len(s.revocations.issuedAt); n > maxRevocations || !s.revocations.isRevoked(stays) || begin(time.Hour+time.Second) == nil {
			t.Errorf("%d are remembered; an older cookie has ended: %v", n, s.revocations.isRevoked(stays))
		}
	})
}

// A WebSocket is closed when the cookie that authenticated it expires.
func TestWebSocketEndsWithCookie(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{Auth: guardWithTokens(readerTokens)})
		defer p.shutdown()
		cookie := p.server.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
		ws, _ := webtest.DialSocket(t, p.dialPipe, func(o *websocket.DialOptions) {
			o.HTTPHeader = http.Header{"Cookie": {cookiePrefix + "7621=" + cookie}}
		})
		defer ws.CloseNow()
		begin := time.Now()
		defer time.AfterFunc(cookieLifetime+time.Minute, func() { ws.CloseNow() }).Stop()
		if _, err := webtest.ReadUntil(ws, "nothing"); websocket.CloseStatus(err) != 4401 {
			t.Errorf("ended with %v", err)
		}
		if took := time.Since(begin); took < cookieLifetime || took > cookieLifetime+20*time.Second {
			t.Errorf("ended after %v", took)
		}
	})
}

// When an auth token loses the read scope, its watching WebSocket is closed with 4403, and one that
// only locks stays open.
func TestWatcherClosedWhenReadScopeIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		both := auth.Token{Name: "alice", Hash: auth.HashOf([]byte("s3cret-a")), Scope: auth.Read | auth.Lock}
		guard := auth.NewGuard([]auth.Token{both})
		p := newPipeServer(t, Config{Auth: guard})
		defer p.shutdown()
		open := func(op string) *websocket.Conn {
			ws, _ := webtest.DialSocket(t, p.dialPipe, func(o *websocket.DialOptions) { o.HTTPHeader = http.Header{"X-Holdfast-Auth": {"s3cret-a"}} })
			webtest.Send(t, ws, "%s", op)
			return ws
		}
		watcher, locker := open(`{"op":"watch","types":["role"]}`), open(`{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		defer watcher.CloseNow()
		defer locker.CloseNow()
		synctest.Wait()
		both.Scope = auth.Lock
		guard.Replace([]auth.Token{both})
		p.server.RevokeCallers()
		defer time.AfterFunc(time.Minute, func() { watcher.CloseNow() }).Stop()
		if _, err := webtest.ReadUntil(watcher, "nothing"); websocket.CloseStatus(err) != 4403 {
			t.Errorf("the watcher's ended with %v", err)
		}
		webtest.Send(t, locker, `{"op":"ping","id":2}`)
		if messages, err := webtest.ReadUntil(locker, `"pong"`); err != nil {
			t.Errorf("the other heard %q, then %v", messages, err)
		}
	})
}

// A sign-out revokes and deletes the valid session cookies of a request, up to a limit, and no others.
func TestWhichCookiesAreSignedOut(t *testing.T) {
	s := newLoggingServer(t, Config{Auth: guardWithTokens(readerTokens)})
	s.members = func() []node.Member { return []node.Member{{Name: "n2"}} } // without a cluster secret it is not told
	names := []string{"other", hostCookiePrefix + cookiePrefix + "0"}
	for i := range maxCookiesChecked {
		names = append(names, fmt.Sprint(cookiePrefix, i+1))
	}
	r, values := newRequest("POST", logoutPath, "Cookie", cookiePrefix+"99=invalid"), map[string]string{}
	for _, name := range names {
		values[name] = s.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
		r.AddCookie(&http.Cookie{Name: name, Value: values[name]})
	}
	h := s.expect(r, 303, "")
	expectHeader(t, h, "Location", "/ui/login")
	var deleted, lines []string
	for i, name := range names {
		signedOut := i > 0 && i <= maxCookiesChecked
		if revoked := s.verifyCookie(values[name], time.Now()) == nil; revoked != signedOut {
			t.Errorf("%s is revoked: %t", name, revoked)
		}
		if signedOut {
			deleted = append(deleted, name+"=; Path=/; Max-Age=0; HttpOnly; SameSite=Lax")
			lines = append(lines, `msg="signed out" event=auth identity=alice remote=192.0.2.1:1234`)
		}
	}
	expectHeader(t, h, "Set-Cookie", strings.Join(deleted, "\n"))
	s.expectLog(lines...)
}

// slowPeer responds to a sign-out after a second, with the status that its host names.
type slowPeer struct {
	io.Reader
	requests, openBodies int
}

func (p *slowPeer) RoundTrip(r *http.Request) (*http.Response, error) {
	p.requests++
	if remote, ok := verifyForwardSignature(testClusterSecrets(), time.Now(), r, r.Header.Get(forwardedHeader)); !ok || remote != "192.0.2.1:1234" {
		return nil, errors.New("not signed for the client") // a peer would pass it on again
	}
	select {
	case <-time.After(map[bool]time.Duration{false: time.Second, true: time.Hour}[r.URL.Host == "silent"]):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	p.openBodies++
	status, _ := strconv.Atoi(r.URL.Host)
	return &http.Response{StatusCode: status, Status: r.URL.Host, Body: p}, nil
}

func (p *slowPeer) Close() error {
	p.openBodies--
	return nil
}

// A sign-out waits up to two seconds for each peer, and logs why it did not reach one. It is not
// passed on a second time, nor if it revokes nothing.
func TestSignOutAtPeers(t *testing.T) {
	for _, c := range []struct {
		host               string // of the peer; empty if it is not listed
		forwarded, invalid bool
		took               time.Duration
		problem            string
	}{
		{host: "303", took: time.Second},
		{host: "303", forwarded: true},
		{host: "303", invalid: true},
		{host: "401", took: time.Second, problem: "it responded with 401"},
		{host: "silent", took: logoutTimeout, problem: "context deadline exceeded"},
		{host: "a b", problem: "invalid character"},
		{problem: "it is not in HOLDFAST_PEERS"},
	} {
		synctest.Test(t, func(t *testing.T) {
			advanceToTokenClock()
			peers := map[string]*url.URL{"n1": {Scheme: "test", Host: "303"}}
			if c.host != "" {
				peers["n2"] = &url.URL{Scheme: "test", Host: c.host}
			}
			s, peer := newLoggingServer(t, Config{Auth: guardWithTokens(readerTokens), Secrets: testClusterSecrets, Peers: peers}), new(slowPeer)
			s.members = func() []node.Member { return []node.Member{{Name: "n1", Self: true}, {Name: "n2"}} }
			s.forwardTransport.RegisterProtocol("test", peer)
			cookie := s.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
			r := newRequest("POST", logoutPath, "Cookie", cookiePrefix+"1="+map[bool]string{false: cookie, true: "invalid"}[c.invalid])
			if c.forwarded {
				asForwarded(r)
			}
			start := time.Now()
			s.expect(r, 303, "")
			_, warning, warned := strings.Cut(s.logged.String(), "sign-out did not reach a node")
			if time.Since(start) != c.took || peer.requests != int(min(c.took, 1)) || peer.openBodies != 0 || warned != (c.problem != "") || !strings.Contains(warning, c.problem) {
				t.Errorf("%+v: took %v, the peer has %+v, and logged %s", c, time.Since(start), peer, s.logged.String())
			}
		})
	}
}

// The list is scanned for expired entries only when it is full, and the others stay revoked.
func TestPruningKeepsLiveRevocations(t *testing.T) {
	var l revocationList
	now := time.Unix(1e9, 0)
	session := func(i int, issued time.Time) *loginSession {
		return &loginSession{id: loginSessionID{byte(i), byte(i >> 8)}, issuedAt: issued.Unix()}
	}
	live := session(0, now.Add(time.Second-cookieLifetime))
	l.add(live, now)
	for i := 1; i < maxRevocations; i++ {
		l.add(session(i, now.Add(-cookieLifetime)), now)
	}
	full := len(l.issuedAt)
	l.add(session(maxRevocations, now), now)
	if full != maxRevocations || len(l.issuedAt) != 2 || !l.isRevoked(live) || l.isRevoked(session(maxRevocations+1, now)) {
		t.Errorf("%d entries, then %d; the live one is revoked: %t", full, len(l.issuedAt), l.isRevoked(live))
	}
}

// A sign-out closes the cookie's WebSockets at once, not at their next periodic check.
func TestSignOutClosesWebSocketsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{Auth: guardWithTokens(readerTokens)})
		defer p.shutdown()
		cookie := cookiePrefix + "7621=" + p.server.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
		c := p.dialSocketWith(http.Header{"Cookie": {cookie}})
		synctest.Wait()
		start := time.Now()
		p.server.Handler().ServeHTTP(httptest.NewRecorder(), newRequest("POST", logoutPath, "Cookie", cookie))
		if _, err := webtest.ReadUntil(c, "nothing"); websocket.CloseStatus(err) != 4401 || time.Since(start) != 0 {
			t.Errorf("ended after %v with %v", time.Since(start), err)
		}
	})
}
