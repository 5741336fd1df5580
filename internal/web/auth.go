package web

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node/feed"
)

type callerKey struct{}

// caller is who has sent r; nil, which stands for everybody, while auth is off.
func caller(r *http.Request) *auth.Caller {
	c, _ := r.Context().Value(callerKey{}).(*auth.Caller)
	return c
}

func withCaller(r *http.Request, c *auth.Caller) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
}

// secret returns what r authenticates itself with. A query parameter is no place
// for it: those end up in logs.
func secret(r *http.Request) string {
	if s := r.Header.Get("X-Holdfast-Auth"); s != "" {
		return s
	}
	scheme, s, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(s)
	}
	return ""
}

func (s *Server) authenticate(next http.Handler) http.Handler {
	if s.cfg.Auth == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, refusal := s.identify(r)
		if c == nil {
			s.send(w, r, cmp.Or(refusal, unidentified()))
			return
		}
		next.ServeHTTP(w, withCaller(r, c))
	})
}

// identify says who has sent r, by its auth token or else by the cookie of who
// has signed in, or how it is refused. Nil and nil: it shows neither.
func (s *Server) identify(r *http.Request) (*auth.Caller, *answer) {
	if given := secret(r); given != "" {
		return s.judge(r, given)
	}
	return s.signedIn(r), nil
}

// judge says whose an auth token is that came with r, or how it is refused.
func (s *Server) judge(r *http.Request, given string) (*auth.Caller, *answer) {
	c, err := s.cfg.Auth.Identify([]byte(given), addrOf(s.remote(r)), time.Now())
	if err == nil {
		return c, nil
	}
	s.logDenied(r)
	if refused, ok := errors.AsType[*auth.Refused](err); ok && refused.Wait > 0 {
		return nil, failWith(codeLimit, err.Error(), facts{Limit: "attempts"}).with("Retry-After", strconv.Itoa(int(refused.Wait/time.Second)+1))
	}
	return nil, fail(codeUnauthenticated, err.Error()).with("WWW-Authenticate", challenge)
}

// addrOf reads what remote returns.
func addrOf(remote string) netip.Addr {
	a, _ := forwardedAddr(remote) // of none there is one entry
	return a
}

const challenge = `Bearer realm="holdfast"`

// unidentified answers a request without an auth token.
func unidentified() *answer {
	// Nothing tells a request that a redirect has led here, so this says what may have become of its token on the way.
	return fail(codeUnauthenticated, "this node asks for an auth token: send it in the header X-Holdfast-Auth, which survives a redirect, "+
		"or as Authorization: Bearer, which many clients drop when one changes the port").with("WWW-Authenticate", challenge)
}

// needs lets through who has a scope, for some keys at least: which ones is
// judged where they are known.
func (s *Server) needs(scope auth.Scope) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c := caller(r); !c.Has(scope) {
				s.send(w, r, s.notAllowed(r, c, c.Refusal(scope, ""), ""))
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

// notAllowed answers what goes beyond a caller's rights, and tells of it as the
// node does for commands.
func (s *Server) notAllowed(r *http.Request, c *auth.Caller, why, key string) *answer {
	s.node.Note(feed.Notice{Type: feed.Auth, Who: c.Name(), From: s.remote(r), Text: why, Key: key})
	s.logFailure("not allowed", slog.String("identity", c.Name()), slog.String("remote", s.remote(r)), slog.String("path", r.URL.Path), slog.String("err", why))
	return failWith(codeNotAllowed, why, facts{Key: key})
}

// lostRights refuses an acquire whose auth token was revoked or restricted while it waited.
func (s *Server) lostRights(r *http.Request, key string) *answer {
	who := caller(r)
	why := who.Refusal(auth.Lock, key)
	if !who.Revoked() {
		return s.notAllowed(r, who, why, key)
	}
	s.logDenied(r)
	return fail(codeUnauthenticated, why).with("WWW-Authenticate", challenge)
}

func (s *Server) logDenied(r *http.Request) {
	s.node.Note(feed.Notice{Type: feed.Auth, From: s.remote(r), Text: "an auth token was refused at " + r.URL.Path})
	s.logFailure("authentication failed", slog.String("remote", s.remote(r)), slog.String("path", r.URL.Path))
}

// RevokeCallers ends the WebSockets of those who may not go on with them, since
// tokens have changed. Other requests are judged one by one.
func (s *Server) RevokeCallers() {
	s.sockets.mu.Lock()
	defer s.sockets.mu.Unlock()
	for c := range s.sockets.all {
		c.bar()
	}
}

func (s *Server) logFailure(what string, facts ...slog.Attr) {
	if skipped, ok := s.authLog.allow(time.Now()); ok {
		all := append(append([]slog.Attr{slog.String("event", "auth")}, facts...), slog.Int("skipped", skipped))
		s.log.LogAttrs(context.Background(), slog.LevelWarn, what, all...)
	}
}

// throttle lets one line a second into the log and counts the rest, so that who
// guesses secrets can't fill the disk.
type throttle struct {
	mu      sync.Mutex // guards what follows
	next    time.Time
	skipped int
}

func (t *throttle) allow(now time.Time) (skipped int, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Before(t.next) {
		t.skipped++
		return 0, false
	}
	skipped, t.skipped = t.skipped, 0
	t.next = now.Add(time.Second)
	return skipped, true
}
