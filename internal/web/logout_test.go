package web

import (
	"log/slog"
	"net/http"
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
		both := auth.Token{Name: "alice", Hash: auth.HashOf([]byte("s3cret-a")), Rights: auth.Rights{Scope: auth.Read | auth.Lock}}
		guard := auth.NewGuard([]auth.Token{both})
		p := newPipeServer(t, Config{Auth: guard})
		defer p.shutdown()
		open := func(op string) *websocket.Conn {
			ws, _ := webtest.DialSocket(t, p.dialPipe, func(o *websocket.DialOptions) { o.HTTPHeader = http.Header{"X-Holdfast-Auth": {"s3cret-a"}} })
			webtest.Send(t, ws, "%s", op)
			return ws
		}
		watcher, locker := open(`{"op":"watch","types":["role"]}`), open(`{"op":"acquire","id":1,"key":"k"}`)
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
