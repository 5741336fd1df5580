package web

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/web/reply"
)

// loggingServer is a Server that is not listening, with its log.
type loggingServer struct {
	*Server
	t      *testing.T
	logged strings.Builder
}

func newLoggingServer(t *testing.T, cfg Config) *loggingServer {
	s := &loggingServer{t: t}
	cfg.Log = slog.New(slog.NewTextHandler(&s.logged, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}}))
	s.Server = newServer(t, cfg, nil)
	return s
}

// newRequest returns a request from 192.0.2.1:1234 to localhost, with headers as names and values.
func newRequest(method, path string, headers ...string) *http.Request {
	r := httptest.NewRequest(method, "http://localhost"+path, nil)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	return r
}

// asForwarded signs r as another node would for a client at 192.0.2.9:9.
func asForwarded(r *http.Request) *http.Request {
	r.Header.Set(forwardedHeader, newForwardSignature(testClusterSecrets()[0], time.Now(), r, "192.0.2.9:9"))
	return r
}

// expect serves r, and checks the status and a part of the body.
func (s *loggingServer) expect(r *http.Request, status int, part string) http.Header {
	s.t.Helper()
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	if w.Code != status || !strings.Contains(w.Body.String(), part) {
		s.t.Errorf("%s %s with %v: got %d %.400s, want %d and %q", r.Method, r.URL, r.Header, w.Code, w.Body, status, part)
	}
	return w.Header()
}

// expectLog checks all lines that were logged since the last call.
func (s *loggingServer) expectLog(lines ...string) {
	s.t.Helper()
	if got, want := strings.TrimSpace(s.logged.String()), strings.Join(lines, "\n"); got != want {
		s.t.Errorf("logged\n%s\nwant\n%s", got, want)
	}
	s.logged.Reset()
}

func expectHeader(t *testing.T, h http.Header, name, want string) {
	t.Helper()
	if got := strings.Join(h.Values(name), "\n"); got != want {
		t.Errorf("%s is %q, want %q", name, got, want)
	}
}

func TestAuthTokenOf(t *testing.T) {
	for want, headers := range map[string][]string{
		"own":    {"X-Holdfast-Auth", "own", "Authorization", "Bearer other"},
		"bearer": {"X-Holdfast-Auth", "", "Authorization", "bEARER  bearer "},
		"":       {"Authorization", "Basic other"},
	} {
		if got := authTokenOf(newRequest("GET", "/?token=other", headers...)); got != want {
			t.Errorf("%q: got %q, want %q", headers, got, want)
		}
	}
}

// Each way to fail authentication has its own status, reason, challenge and log line.
func TestAuthenticationFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceToTokenClock()
		s := newLoggingServer(t, Config{Auth: guardWithTokens(readerTokens)})
		const failed = `msg="authentication failed" event=auth remote=192.0.2.1:1234 path=/v1/node err=`
		cookie := cookiePrefix + "80=" + s.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
		s.expect(newRequest("GET", "/v1/node", "Cookie", cookie), 200, "")
		s.expectLog()

		expectHeader(t, s.expect(newRequest("GET", "/v1/node"), 401, "this node requires an auth token"), "WWW-Authenticate", bearerChallenge)
		s.expectLog(failed + `"no auth token or valid cookie was sent"`)

		s.expect(newRequest("POST", "/v1/acquire?lease=30&key=k", "Cookie", cookie), 403, `lacks the \"lock\" scope`)
		s.expectLog(`msg="not allowed" event=auth identity=alice remote=192.0.2.1:1234 path=/v1/acquire err="auth token \"alice\" lacks the \"lock\" scope"`)

		for i := range 20 { // a cookie does not make up for a wrong token
			h := s.expect(newRequest("GET", "/v1/node", "X-Holdfast-Auth", fmt.Sprint(i), "Cookie", cookie), 401, "unknown auth token")
			expectHeader(t, h, "WWW-Authenticate", bearerChallenge)
			if i == 0 {
				s.expectLog(failed + `"unknown auth token"`)
			}
		}
		time.Sleep(2500 * time.Millisecond)
		blocked := newRequest("GET", "/v1/node", "X-Holdfast-Auth", "s3cret-a")
		expectHeader(t, s.expect(blocked, 429, `"limit":"attempts"`), "Retry-After", "8")
		blocked.RemoteAddr = "192.0.2.2:1234"
		s.expect(blocked, 200, "")
	})
}

// An acquire that loses its rights while it waits is refused and logged as what happened to its token.
func TestRejectLostRights(t *testing.T) {
	s := newLoggingServer(t, Config{Auth: guardWithTokens(readerTokens)})
	r := withCaller(newRequest("POST", "/v1/acquire"), s.cfg.Auth.CallerByID(auth.IDOf([]byte("s3cret-a"))))
	for _, want := range []struct {
		status                  int
		challenge, kind, reason string
	}{
		{403, "", "not allowed", `lacks the \"lock\" scope`},
		{401, bearerChallenge, "authentication failed", "is revoked"},
	} {
		w := httptest.NewRecorder()
		if reply.Send(w, r, s.rejectLostRights(r, "k")); w.Code != want.status || !strings.Contains(w.Body.String(), want.reason) {
			t.Errorf("got %d %s, want %+v", w.Code, w.Body, want)
		}
		expectHeader(t, w.Header(), "WWW-Authenticate", want.challenge)
		s.expectLog(fmt.Sprintf(`msg=%q event=auth identity=alice remote=192.0.2.1:1234 path=/v1/acquire key="\"k\"" err="auth token \"alice\" %s"`, want.kind, want.reason))
		s.cfg.Auth.Replace(nil)
	}
}
