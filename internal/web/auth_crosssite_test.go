package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/web/ui"
)

// signedInBrowser is an operator's session at a node whose key k has a holder and a waiter.
type signedInBrowser struct {
	*loggingServer
	cookie string
	inputs []url.Values // between them, valid input for every route that changes a lock
}

func newSignedInBrowser(t *testing.T) *signedInBrowser {
	s := newLoggingServer(t, Config{
		Auth: guardWithTokens(map[string]auth.Token{"s3cret": {Name: "olga", Rights: auth.Rights{Scope: auth.Operate}}}),
		UI:   ui.Config{Mode: ui.Full}, TrustedOrigins: []string{trustedPage},
	})
	b := &signedInBrowser{loggingServer: s}
	b.signIn()
	held, _ := s.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Lease: time.Hour})
	session := s.node.Open(locks.Origin{}, ignoreReplies{})
	t.Cleanup(session.Close)
	session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k"), Ticket: locks.Ticket{15: 1}}})
	token, ticket := fmt.Sprint(uint64(held.Token)), fmt.Sprintf("%032d", 1)
	for _, query := range []string{
		"", "key=free", "key=k&token=" + token, "key=k&ticket=" + ticket, "key=k&reason=r&token=" + token, "key=k&reason=r&ticket=" + ticket,
		"key=k&typed=k&reason=r&token=" + token, "token=s3cret", "theme=dark",
	} {
		input, _ := url.ParseQuery(query)
		b.inputs = append(b.inputs, input)
	}
	return b
}

func (b *signedInBrowser) signIn() {
	b.cookie = "holdfast_session_80=" + b.newCookieValue(auth.IDOf([]byte("s3cret")), time.Now())
}

type ignoreReplies struct{}

func (ignoreReplies) Push(*locks.Reply) {}

// state describes the locks and the session.
func (b *signedInBrowser) state() string {
	st := b.node.Status()
	return fmt.Sprint(st.Role, st.Epoch, st.Seq, st.Stats, b.cookieCaller(newRequest("GET", "/", "Cookie", b.cookie)) != nil)
}

// send returns the response to a request with the cookie.
func (b *signedInBrowser) send(method, path string, input url.Values, headers ...string) *httptest.ResponseRecorder {
	r := newRequest(method, path+"?"+input.Encode(), append(headers, "Cookie", b.cookie)...)
	r.PostForm = input
	w := httptest.NewRecorder()
	b.Handler().ServeHTTP(w, r)
	return w
}

// A browser sends the cookie with a link from another site, so no such request may have an effect.
func TestNoGETChangesAnything(t *testing.T) {
	b := newSignedInBrowser(t)
	before := b.state()
	for _, route := range b.Routes() {
		_, path, _ := strings.Cut(route, " ")
		for _, method := range []string{"GET", "HEAD"} {
			for _, input := range b.inputs {
				w := b.send(method, path, input, "Sec-Fetch-Site", "cross-site")
				if after := b.state(); after != before || w.Header().Get("Set-Cookie") != "" || w.Code == http.StatusUnauthorized {
					t.Fatalf("%s %s?%s: %d %v, and the state went from %s to %s", method, path, input.Encode(), w.Code, w.Header(), before, after)
				}
			}
		}
	}
	if b.send("POST", "/v1/acquire", url.Values{"key": {"free"}, "lease": {"30"}}); b.state() == before {
		t.Error("a POST has no effect either")
	}
}

var webSocketHandshake = []string{"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA=="}

// The requests have a valid cookie, so SameSite plays no part.
func TestOriginCheckAloneRefusesOtherSites(t *testing.T) {
	for _, c := range []struct {
		origin, site string
		allowed      bool
	}{
		{"https://other.test", "cross-site", false}, {"https://other.test", "", false}, {"null", "cross-site", false}, {"null", "", false},
		{"http://localhost:8080", "same-site", false}, {"http://localhost:8080", "", false}, {"https://localhost", "", false},
		{"", "", true}, {"http://localhost", "same-origin", true}, {trustedPage, "cross-site", true},
	} {
		b := newSignedInBrowser(t)
		before, sockets := b.state(), 0
		for _, route := range b.Routes() {
			if c.allowed {
				b.signIn() // the previous route may have signed out
			}
			method, path, _ := strings.Cut(route, " ")
			headers := []string{"Origin", c.origin, "Sec-Fetch-Site", c.site}
			switch {
			case method == "GET" && b.send(method, path, nil).Code == http.StatusUpgradeRequired:
				headers = append(headers, webSocketHandshake...)
				sockets++
			case method == "GET" || method == "HEAD":
				continue
			}
			inputs := b.inputs
			if c.allowed {
				inputs = inputs[:1]
			}
			for _, input := range inputs {
				w := b.send(method, path, input, headers...)
				if refused := w.Code == http.StatusForbidden && strings.Contains(w.Body.String(), "cross-origin"); refused == c.allowed {
					t.Errorf("%s from %q (%s): %d %.100s", route, c.origin, c.site, w.Code, w.Body)
				}
			}
		}
		if sockets != 2 || (!c.allowed && b.state() != before) {
			t.Errorf("from %q: %d WebSocket routes, and the state went from %s to %s", c.origin, sockets, before, b.state())
		}
	}
}
