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
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/reply"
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
			reply.Send(w, r, cmp.Or(refusal, unidentified()))
			return
		}
		next.ServeHTTP(w, withCaller(r, c))
	})
}

// identify says who has sent r, by its auth token or else by the cookie of who
// has signed in, or how it is refused. Nil and nil: it shows neither.
func (s *Server) identify(r *http.Request) (*auth.Caller, *reply.Response) {
	if given := secret(r); given != "" {
		return s.judge(r, given)
	}
	return s.signedIn(r), nil
}

// judge says whose an auth token is that came with r, or how it is refused.
func (s *Server) judge(r *http.Request, given string) (*auth.Caller, *reply.Response) {
	c, err := s.cfg.Auth.Identify([]byte(given), addrOf(s.remote(r)), time.Now())
	if err == nil {
		return c, nil
	}
	s.logDenied(r)
	if refused, ok := errors.AsType[*auth.Refused](err); ok && refused.Wait > 0 {
		return nil, reply.FailWith(reply.Limit, err.Error(), reply.Facts{Limit: "attempts"}).With("Retry-After", strconv.Itoa(int(refused.Wait/time.Second)+1))
	}
	return nil, reply.Fail(reply.Unauthenticated, err.Error()).With("WWW-Authenticate", challenge)
}

// addrOf reads what remote returns.
func addrOf(remote string) netip.Addr {
	a, _ := forwardedAddr(remote) // of none there is one entry
	return a
}

const challenge = `Bearer realm="holdfast"`

// unidentified answers a request without an auth token.
func unidentified() *reply.Response {
	// Nothing tells a request that a redirect has led here, so this says what may have become of its token on the way.
	return reply.Fail(reply.Unauthenticated, "this node requires an auth token: send it in the header X-Holdfast-Auth, which survives a redirect, "+
		"or as Authorization: Bearer, which many clients drop on a redirect").With("WWW-Authenticate", challenge)
}

// needs lets through who has a scope, for some keys at least: which ones is
// judged where they are known.
func (s *Server) needs(scope auth.Scope) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c := caller(r); !c.Has(scope) {
				reply.Send(w, r, s.notAllowed(r, c, c.Refusal(scope, ""), ""))
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

// notAllowed answers what goes beyond a caller's rights, and tells of it as the
// node does for commands.
func (s *Server) notAllowed(r *http.Request, c *auth.Caller, why, key string) *reply.Response {
	s.node.Note(feed.Notice{Type: feed.Auth, Who: c.Name(), From: s.remote(r), Text: why, Key: key})
	s.logFailure("not allowed", slog.String("identity", c.Name()), slog.String("remote", s.remote(r)), slog.String("path", r.URL.Path), slog.String("err", why))
	return reply.FailWith(reply.NotAllowed, why, reply.Facts{Key: key})
}

// lostRights refuses an acquire whose auth token was revoked or restricted while it waited.
func (s *Server) lostRights(r *http.Request, key string) *reply.Response {
	who := caller(r)
	why := who.Refusal(auth.Lock, key)
	if !who.Revoked() {
		return s.notAllowed(r, who, why, key)
	}
	s.logDenied(r)
	return reply.Fail(reply.Unauthenticated, why).With("WWW-Authenticate", challenge)
}

func (s *Server) logDenied(r *http.Request) {
	s.node.Note(feed.Notice{Type: feed.Auth, From: s.remote(r), Text: "an auth token was refused at " + r.URL.Path})
	s.logFailure("authentication failed", slog.String("remote", s.remote(r)), slog.String("path", r.URL.Path))
}

// RevokeCallers closes the WebSockets whose credentials have ended. Call it after tokens change.
func (s *Server) RevokeCallers() { s.sockets.Reauthorize() }

func (s *Server) logFailure(what string, facts ...slog.Attr) {
	if skipped, ok := s.lines.Allow("auth", time.Now()); ok {
		all := append(append([]slog.Attr{slog.String("event", "auth")}, facts...), slog.Int("skipped", skipped))
		s.log.LogAttrs(context.Background(), slog.LevelWarn, what, all...)
	}
}
