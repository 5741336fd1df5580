package web

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
	"holdfast/internal/web/ui"
)

// forwardingPair is a standby that forwards to an active node, in one synctest bubble.
type forwardingPair struct {
	*pipeServer                 // the standby
	active      *pipeServer     // named n2
	received    requestRecorder // requests that reached the active node
}

// requestRecorder records the headers and Host of each request that reaches a handler.
type requestRecorder struct {
	mu      sync.Mutex
	headers []http.Header
	hosts   []string
}

func (rec *requestRecorder) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rec.mu.Lock()
		rec.headers, rec.hosts = append(rec.headers, r.Header.Clone()), append(rec.hosts, r.Host)
		rec.mu.Unlock()
		next.ServeHTTP(w, r)
	})
}

func (rec *requestRecorder) last() (http.Header, string) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.headers[len(rec.headers)-1], rec.hosts[len(rec.hosts)-1]
}

func testClusterSecrets() []string { return []string{"new-horse-battery", "old-horse-battery"} }

// newForwardingPair starts both servers. They list the same two cluster secrets in opposite orders.
func newForwardingPair(t *testing.T, standby, active Config) *forwardingPair {
	standby.Standby, standby.Secrets = Forward, testClusterSecrets
	standby.Peers = map[string]*url.URL{"n2": {Scheme: "http", Host: "n2:7621"}}
	active.Secrets = func() []string { return []string{"old-horse-battery", "new-horse-battery"} }
	active.Hosts = []string{"n2"}
	p := &forwardingPair{pipeServer: newPipeServer(t, standby), active: newPipeServer(t, active)}
	p.active.server.httpServer.Handler = p.received.wrap(p.active.server.httpServer.Handler)
	p.server.activeNode = func() node.ActiveNode {
		return node.ActiveNode{Name: "n2", HTTP: []string{"http://localhost:7631", "http://outside.example:7621"}}
	}
	p.server.forwardTransport.DialContext = func(_ context.Context, _, addr string) (net.Conn, error) {
		if addr != "n2:7621" {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return p.active.ln.Connect(), nil
	}
	return p
}

func (p *forwardingPair) shutdown() {
	p.pipeServer.shutdown()
	p.active.shutdown()
}

const acquireWithBodyFormat = "POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"

// A forwarded response is identical, byte for byte, to the active node's direct response.
func TestForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		body := `{"key":"k","lease":3000}`
		c := p.dial(fmt.Sprintf(acquireWithBodyFormat, len(body), body))
		defer c.Close()
		p.wantResponse(c, `200 {"status":"granted","key":"k"`)
		if h, host := p.received.last(); host != "n2:7621" || len(h.Values(forwardedHeader)) != 1 {
			t.Errorf("host %q, header %v", host, h)
		}
		for _, target := range []string{"/v1/lock?key=k", "/v1/locks?prefix=%6b&limit=1", "/v1/lock?key=%zz", "/v1/lock?key=k&colour=red;green", "/v1/lock?"} {
			request := "GET " + target + " HTTP/1.1\r\nHost: 127.0.0.1:7621\r\nAccept-Encoding: gzip\r\n\r\n"
			direct := p.active.dial(request)
			want, got := readFullResponse(t, direct), ""
			direct.Close()
			through := p.dial(request)
			got = readFullResponse(t, through)
			through.Close()
			if got != want {
				t.Errorf("%s: got\n%s\nwant\n%s", target, got, want)
			}
		}
		if h, _ := p.received.last(); h.Get("Accept-Encoding") != "gzip" {
			t.Errorf("the client's header became %q", h.Get("Accept-Encoding"))
		}
	})
}

// "curl -f" takes a redirect for success, so a request for plain text never gets one.
func TestPlainTextIsNeverRedirected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		p.server.cfg.Standby = Redirect
		for _, c := range []struct{ accept, want string }{
			{"text/plain", "200 32000\n"}, {"text/plain", `409 "k" is held`},
			{"*/*", "307 "}, {"application/json", "307 "}, {"application/json, text/plain, */*", "307 "},
		} {
			conn := p.dial("POST /v1/acquire?key=k&lease=30&try=1 HTTP/1.1\r\nHost: localhost\r\nAccept: " + c.accept + "\r\n\r\n")
			p.wantResponse(conn, c.want)
			conn.Close()
		}
		waiter := newRequest("POST", "/v1/acquire?key=k&lease=30", "Accept", "text/plain")
		if res := p.server.errorResponse(waiter, "k", &locks.Reply{Code: locks.Moved}); res.Status != http.StatusServiceUnavailable {
			t.Errorf("a waiter at a node that steps down gets %d", res.Status)
		}
	})
}

// A client that expects 100 Continue gets exactly one. Some clients would mistake a second one for
// the final response.
func TestForwardExpect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		c := p.dial("POST /v1/acquire?lease=30 HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 11\r\nExpect: 100-continue\r\n\r\n")
		defer c.Close()
		if got := readFullResponse(t, c); got != "100 Continue\n" {
			t.Fatal(got)
		}
		if _, err := io.WriteString(c, `{"key":"k"}`); err != nil {
			t.Fatal(err)
		}
		p.wantResponse(c, `200 {"status":"granted","key":"k"`)
	})
}

// readFullResponse reads one response and returns its status, sorted headers and body as text.
func readFullResponse(t *testing.T, c *rawClient) string {
	t.Helper()
	res, err := http.ReadResponse(bufio.NewReader(c.reader), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	var header strings.Builder
	res.Header.Write(&header)
	return res.Status + "\n" + header.String() + string(body)
}

// A forwarded long poll waits on the active node, and its waiter is removed when the client
// disconnects.
func TestForwardedPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		holder := p.active.dial(postRequest("/v1/acquire?key=k&lease=3000"))
		defer holder.Close()
		p.wantResponse(holder, "200 ")

		body := `{"key":"k","lease":30,"poll":50}`
		poll := p.dial(fmt.Sprintf(acquireWithBodyFormat, len(body), body))
		defer poll.Close()
		begin := time.Now()
		p.wantResponse(poll, "202 ")
		if took := time.Since(begin); took != defaultMaxWait {
			t.Errorf("held for %v", took)
		}

		leaver := p.dial(postRequest("/v1/acquire?lease=30&key=k&owner=leaver"))
		if n := p.active.waiterCount(); n != 2 {
			t.Fatalf("%d wait at the active, want 2", n)
		}
		leaver.Close()
		if n := p.active.waiterCount(); n != 1 {
			t.Errorf("%d wait after the client has gone, want 1", n)
		}

		// A standby that shuts down ends its forwarded polls without waiting for the active node.
		last := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
		defer last.Close()
		p.active.waiterCount()
		p.server.EndPolls()
		p.wantResponse(last, "503 {\"type\":\"/problems/unavailable\"")
	})
}

// The active node takes the client address from the standby's signature, and ignores the client's
// own X-Forwarded-For.
func TestForwardedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		serve := func(s *Server, r *http.Request) string {
			rec := httptest.NewRecorder()
			openAPIContract.Handler(t, s.Handler()).ServeHTTP(rec, r)
			return fmt.Sprintf("%d %s", rec.Code, rec.Body.String())
		}
		r := httptest.NewRequest("POST", "http://localhost:7621/v1/acquire?lease=30&key=k", nil)
		r.RemoteAddr = "192.0.2.77:1234"
		r.Header.Set("X-Forwarded-For", "198.51.100.1")
		r.Header.Set("Origin", "http://localhost:7621") // same origin as the standby
		if got := serve(p.server, r); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
		v, _, _ := p.active.server.node.View([]byte("k"), 1, 0)
		if got := v.Holders[0].Origin.Remote; got != "192.0.2.77:1234" {
			t.Errorf("the active took %q for the client's address", got)
		}

		// The standby itself rejects a cross-origin request.
		r = httptest.NewRequest("POST", "http://localhost:7621/v1/acquire?lease=30&key=k", nil)
		r.Header.Set("Origin", "http://attacker.test")
		if got := serve(p.server, r); !strings.HasPrefix(got, "403 ") {
			t.Error(got)
		}
	})
}

// The active node verifies the client's own auth token: the forwarding signature grants no rights.
func TestForwardedAuth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		know := func(token string) *auth.Guard {
			return guardWithTokens(map[string]auth.Token{token: {Name: "alice", Rights: auth.Rights{Scope: auth.Operate}}})
		}
		p := newForwardingPair(t, Config{Auth: know("s3cret-a")}, Config{Auth: know("s3cret-b")})
		defer p.shutdown()
		for token, want := range map[string]string{"s3cret-a": "unknown auth token", "": "this node requires an auth token"} {
			c := p.dial("GET /v1/lock?key=k HTTP/1.1\r\nHost: localhost\r\nX-Holdfast-Auth: " + token + "\r\n\r\n")
			p.wantResponse(c, want)
			c.Close()
		}
		if n := len(p.received.headers); n != 1 {
			t.Errorf("%d requests came to the active, want the one that the standby let pass", n)
		}
	})
}

// A request is forwarded at most once: a node that is no longer active responds 503 instead of
// forwarding it again.
func TestForwardOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{Standby: Forward})
		defer p.shutdown()
		p.active.server.activeNode = func() node.ActiveNode { return node.ActiveNode{Name: "n3", HTTP: []string{"http://n3:7621"}} }
		c := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
		defer c.Close()
		p.wantResponse(c, `503 {"type":"/problems/no-active"`)
		p.server.activeNode = func() node.ActiveNode { return node.ActiveNode{} }
		again := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
		defer again.Close()
		p.wantResponse(again, `503 {"type":"/problems/no-active"`)
	})
}

func TestForwardedRequestGetsTheReasonForAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{Standby: Forward})
		defer p.shutdown()
		p.active.server.activeNode = func() node.ActiveNode { return node.ActiveNode{Problem: "there is no quorum"} }
		c := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
		defer c.Close()
		p.wantResponse(c, `503 {"type":"/problems/no-active","title":"No active node","status":503,`+
			`"detail":"the request was forwarded to a node that does not serve while there is no quorum"`)
	})
}

// If the active node is unreachable or drops the connection, the client gets a 503.
func TestForwardFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{UI: ui.Config{Mode: ui.Full}}, Config{})
		defer p.shutdown()
		for _, c := range []struct {
			dial func(context.Context, string, string) (net.Conn, error)
			want string
		}{
			{func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}, `503 {"type":"/problems/no-active"`},
			{func(context.Context, string, string) (net.Conn, error) {
				clientEnd, serverEnd := net.Pipe()
				go func() { http.ReadRequest(bufio.NewReader(serverEnd)); serverEnd.Close() }()
				return clientEnd, nil
			}, `503 {"type":"/problems/unavailable","title":"Unavailable","status":503,"detail":"the active node, n2, did not respond: the outcome is unknown"`},
		} {
			p.server.forwardTransport.DialContext = c.dial
			conn := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
			p.wantResponse(conn, c.want)
			conn.Close()
			for method, want := range map[string]string{"POST": "the outcome is unknown", "GET": "did not respond"} {
				rec := serveRequest(p.server, method, "/ui/force?key=k&token=1", "")
				if body := rec.Body.String(); rec.Code != http.StatusServiceUnavailable || !strings.Contains(body, want) || !strings.Contains(body, `href="/ui/lock?key=k"`) {
					t.Errorf("%s of the dashboard's form: %d %s", method, rec.Code, body)
				}
			}
		}
	})
}

// A peer's certificate must be trusted and match the dialled name, unless the configuration gives
// another. A failed or silent handshake closes the connection, and counts as a failed dial.
func TestForwardDialsWithTLS(t *testing.T) {
	site := httptest.NewTLSServer(nil) // only for its certificate, which is for example.com
	site.Close()
	roots := x509.NewCertPool()
	roots.AddCert(site.Certificate())
	for name, c := range map[string]struct {
		addr   string
		config *tls.Config
		want   string
	}{
		"the dialled name":    {"example.com:7621", &tls.Config{RootCAs: roots}, "<nil>"},
		"a configured name":   {"n2:7621", &tls.Config{RootCAs: roots, ServerName: "example.com"}, "<nil>"},
		"another name":        {"n2:7621", &tls.Config{RootCAs: roots}, "not n2"},
		"no configuration":    {"example.com:7621", nil, "failed to verify certificate"},
		"a peer that is mute": {"mute:7621", nil, "deadline exceeded"},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer far.Close()
			if c.addr != "mute:7621" {
				go func() { tls.Server(far, site.TLS).Handshake(); io.Copy(io.Discard, far) }()
			}
			var dialCtx context.Context
			cfg := &Config{DialPeer: func(ctx context.Context, _, _ string) (net.Conn, error) { dialCtx = ctx; return near, nil }}
			if c.config != nil {
				cfg.PeerTLS = func() *tls.Config { return c.config }
			}
			nc, err := newForwardTransport(cfg).DialTLSContext(t.Context(), "tcp", c.addr)
			_, secure := nc.(*tls.Conn)
			op, isOp := errors.AsType[*net.OpError](err)
			closed := near.SetDeadline(time.Time{}) != nil
			if !strings.Contains(fmt.Sprint(err), c.want) || secure != (err == nil) || closed != (isOp && op.Op == "dial") || closed == secure {
				t.Errorf("%s: a %T, closed %v, error %v; want %q", name, nc, closed, err, c.want)
			}
			if dialCtx.Err() == nil {
				t.Errorf("%s: the context outlives the dial", name)
			}
		})
	}
}

// If the active node goes silent, a forwarded request fails within seconds of its detection, not
// after the longest poll.
func TestForwardFailsWhenActiveGoesDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		var lost atomic.Bool
		p.server.members = func() []node.Member {
			return []node.Member{{Name: "n1", Self: true, Alive: true}, {Rank: 1, Name: "n2", Alive: !lost.Load()}}
		}
		p.server.forwardTransport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			clientEnd, serverEnd := net.Pipe()
			go io.Copy(io.Discard, serverEnd)
			return clientEnd, nil
		}
		c := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
		defer c.Close()
		time.Sleep(20 * time.Second)
		lost.Store(true)
		begin := time.Now()
		p.wantResponse(c, `503 {"type":"/problems/unavailable","title":"Unavailable","status":503,"detail":"the active node, n2, did not respond`)
		if took := time.Since(begin); took > 3*time.Second {
			t.Errorf("answered after %v", took)
		}
	})
}

// A redirect is sent without waiting for the request body, and closes the connection. Without a
// body, the connection stays open.
func TestRedirectBeforeTheBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{})
		defer p.shutdown()
		p.server.activeNode = func() node.ActiveNode { return node.ActiveNode{Name: "n2", HTTP: []string{"http://n2:7621"}} }
		const head = "POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 9\r\n"
		c := p.dial(head + "\r\n")
		defer c.Close()
		begin := time.Now()
		p.wantResponse(c, `307 {"status":"moved","active":"n2"`)
		if took := time.Since(begin); took != 0 {
			t.Errorf("took %v", took)
		}
		io.WriteString(c, `{"key":1}`) // the server drains it, so that no reset destroys the response
		p.wantResponse(c, "EOF")

		bare := p.dial(postRequest("/v1/acquire?lease=30&key=k"))
		defer bare.Close()
		p.wantResponse(bare, `307 {"status":"moved","active":"n2"`)
		io.WriteString(bare, clientRequest)
		p.wantResponse(bare, "200 ")

		// curl sends Expect: 100-continue before a large body. It gets the redirect instead.
		careful := p.dial(head + "Expect: 100-continue\r\n\r\n")
		defer careful.Close()
		p.wantResponse(careful, `307 {"status":"moved","active":"n2"`)
	})
}

// A Moved reply from the table becomes a redirect, or a retryable 503 if no other active node is
// known or the node forwards.
func TestMovedReplyRedirects(t *testing.T) {
	r := httptest.NewRequest("POST", "http://localhost/v1/acquire?lease=30&key=k", nil)
	at := func() node.ActiveNode { return node.ActiveNode{Name: "n2", HTTP: []string{"http://n2:7621"}} }
	moved := &locks.Reply{Code: locks.Moved}

	redirects := newServer(t, Config{}, nil)
	if a := redirects.errorResponse(r, "k", moved); a.Status != http.StatusServiceUnavailable || sentHeaders(a).Get("Retry-After") != "1" {
		t.Errorf("while this node is the active still: %+v", a)
	}
	redirects.activeNode = at
	if a := redirects.errorResponse(r, "k", moved); a.Status != http.StatusTemporaryRedirect || sentHeaders(a).Get("Location") != "http://n2:7621/v1/acquire?lease=30&key=k" {
		t.Errorf("%+v", a)
	}
	forwards := newServer(t, Config{Standby: Forward, Secrets: testClusterSecrets}, nil)
	forwards.activeNode = at
	if a := forwards.errorResponse(r, "k", moved); a.Status != http.StatusServiceUnavailable || a.Problem().Code != reply.NoActive {
		t.Errorf("%+v", a)
	}
}

// A node may learn that it has been replaced only while it handles a request, as after a pause.
func TestForwardingNodeDoesNotRedirectWhenItLosesItsRole(t *testing.T) {
	for mode, want := range map[StandbyMode]int{Redirect: http.StatusTemporaryRedirect, Forward: http.StatusServiceUnavailable} {
		s := newServer(t, Config{Standby: mode, Secrets: testClusterSecrets}, nil)
		s.node.BeginLeave()
		s.activeNode = func() node.ActiveNode { return node.ActiveNode{Name: "n2", HTTP: []string{"http://n2:7621"}} }
		r := httptest.NewRequest("GET", "http://localhost/v1/lock?key=k", nil)
		if res := s.lockView(r, lockInput{key: "k"}); res.Status != want {
			t.Errorf("a read in mode %v: status %d, want %d", mode, res.Status, want)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if res := s.removeMember(r.WithContext(ended), memberInput{name: "n3"}); res.Status != want {
			t.Errorf("remove-member in mode %v: status %d, want %d", mode, res.Status, want)
		}
	}
}

// A forwarding signature is valid only for its request, with any of the cluster secrets, and within
// maxSignatureSkew.
func TestForwardSignature(t *testing.T) {
	request := func(method, target string) *http.Request { return httptest.NewRequest(method, "http://n1"+target, nil) }
	r := request("POST", "/v1/acquire?lease=30&key=a%2Fb")
	now := tokenClockStart
	mark := newForwardSignature("new-horse-battery", now, r, "192.0.2.1:4444")
	for name, c := range map[string]struct {
		secrets []string
		at      time.Time
		r       *http.Request
		mark    string
		ok      bool
	}{
		"as made":          {testClusterSecrets(), now, r, mark, true},
		"the other secret": {[]string{"old-horse-battery"}, now, r, mark, false},
		"no secret":        {nil, now, r, mark, false},
		"second secret":    {[]string{"old-horse-battery", "new-horse-battery"}, now, r, mark, true},
		"old":              {testClusterSecrets(), now.Add(maxSignatureSkew), r, mark, true},
		"too old":          {testClusterSecrets(), now.Add(maxSignatureSkew + time.Millisecond), r, mark, false},
		"ahead":            {testClusterSecrets(), now.Add(-maxSignatureSkew), r, mark, true},
		"too far ahead":    {testClusterSecrets(), now.Add(-maxSignatureSkew - time.Millisecond), r, mark, false},
		"another method":   {testClusterSecrets(), now, request("GET", "/v1/acquire?lease=30&key=a%2Fb"), mark, false},
		"another key":      {testClusterSecrets(), now, request("POST", "/v1/acquire?lease=30&key=a%2Fc"), mark, false},
		"another path":     {testClusterSecrets(), now, request("POST", "/v1/release?key=a%2Fb"), mark, false},
		"nothing":          {testClusterSecrets(), now, r, "", false},
		"cut off":          {testClusterSecrets(), now, r, mark[:len(mark)-4], false},
		"too long":         {testClusterSecrets(), now, r, mark + strings.Repeat("A", 400), false},
		"no base64":        {testClusterSecrets(), now, r, "=" + mark[1:], false},
		"another version":  {testClusterSecrets(), now, r, "Ag" + mark[2:], false},
	} {
		remote, ok := verifyForwardSignature(c.secrets, c.at, c.r, c.mark)
		if ok != c.ok || ok && remote != "192.0.2.1:4444" {
			t.Errorf("%s: %q, %v; want %v", name, remote, ok, c.ok)
		}
	}
	for i := range mark {
		changed := []byte(mark)
		changed[i] = map[bool]byte{true: 'B', false: 'A'}[changed[i] == 'A']
		if _, ok := verifyForwardSignature(testClusterSecrets(), now, r, string(changed)); ok {
			t.Errorf("believed with byte %d changed", i)
		}
	}
	if mark == newForwardSignature("new-horse-battery", now, r, "192.0.2.1:4444") {
		t.Error("two marks are the same")
	}
	if _, ok := verifyForwardSignature(testClusterSecrets(), now, r, newForwardSignature("new-horse-battery", now, r, strings.Repeat("x", 1000))); !ok {
		t.Error("an address that is too long spoils the mark")
	}
}

// FuzzMark checks that no arbitrary text verifies as a forwarding signature or causes a panic.
func FuzzMark(f *testing.F) {
	r := httptest.NewRequest("POST", "http://n1/v1/acquire?lease=30&key=k", nil)
	f.Add(newForwardSignature("somebody else's secret", tokenClockStart, r, "192.0.2.1:4444"))
	f.Add("")
	f.Add("AQ")
	f.Add(strings.Repeat("A", 300))
	f.Fuzz(func(t *testing.T, text string) {
		if remote, ok := verifyForwardSignature(testClusterSecrets(), tokenClockStart, r, text); ok {
			t.Errorf("believed, from %q", remote)
		}
	})
}

// Without a cluster secret, a standby does not forward.
func TestForwardNeedsASecret(t *testing.T) {
	s := newServer(t, Config{Standby: Forward}, nil)
	if s.shouldForward(httptest.NewRequest("GET", "/", nil)) {
		t.Error("forwards without a secret")
	}
}

func sentHeaders(res *reply.Response) http.Header {
	rec := httptest.NewRecorder()
	reply.Send(rec, httptest.NewRequest("GET", "/", nil), res)
	return rec.Header()
}
