package web

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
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
		switch {
		case refusal != nil:
			reply.Send(w, r, refusal)
		case c == nil:
			reply.Send(w, r, s.unidentified(r))
		default:
			next.ServeHTTP(w, withCaller(r, c))
		}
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
	s.deny(r, node.Denial{Kind: node.Unauthenticated, Reason: err.Error()})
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

// unidentified refuses a request that has neither an auth token nor a valid cookie.
func (s *Server) unidentified(r *http.Request) *reply.Response {
	s.deny(r, node.Denial{Kind: node.Unauthenticated, Reason: "no auth token or valid cookie was sent"})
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

// notAllowed refuses a request that exceeds the caller's rights.
func (s *Server) notAllowed(r *http.Request, c *auth.Caller, why, key string) *reply.Response {
	s.deny(r, node.Denial{Kind: node.NotAllowed, Identity: c.Name(), Key: key, Reason: why})
	return reply.FailWith(reply.NotAllowed, why, reply.Facts{Key: key})
}

// lostRights refuses an acquire whose auth token was revoked or restricted while it waited.
func (s *Server) lostRights(r *http.Request, key string) *reply.Response {
	who := caller(r)
	why := who.Refusal(auth.Lock, key)
	if !who.Revoked() {
		return s.notAllowed(r, who, why, key)
	}
	s.deny(r, node.Denial{Kind: node.Unauthenticated, Identity: who.Name(), Key: key, Reason: why})
	return reply.Fail(reply.Unauthenticated, why).With("WWW-Authenticate", challenge)
}

// deny reports that r is refused. The node reports the commands that it refuses itself.
func (s *Server) deny(r *http.Request, d node.Denial) {
	d.Remote, d.Path = s.remote(r), r.URL.Path
	s.node.Deny(s.log, d)
}

// RevokeCallers closes the WebSockets whose credentials have ended. Call it after tokens change.
func (s *Server) RevokeCallers() { s.sockets.Reauthorize() }
