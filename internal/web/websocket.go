package web

import (
	"net/http"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/web/basepath"
	"holdfast/internal/web/reply"
	"holdfast/internal/web/ws"
)

// webSocket checks a handshake and hands the connection to package ws. Browsers cannot set
// headers, so a client without credentials is let through to authenticate in its hello.
func (s *Server) webSocket(w http.ResponseWriter, r *http.Request) {
	who, refusal := s.admitSocket(r)
	if refusal != nil {
		reply.Send(w, r, refusal)
		return
	}
	s.sockets.Serve(w, r, s.socketClient(r, who))
}

// admitSocket returns the caller of a handshake, if known, or the first reason to refuse it.
func (s *Server) admitSocket(r *http.Request) (who *auth.Caller, refusal *reply.Response) {
	if s.cfg.Auth != nil {
		if who, refusal = s.identify(r); refusal != nil {
			return nil, refusal
		}
	}
	malformed := ws.CheckHandshake(r)
	switch {
	case malformed == nil:
		return who, s.checkSocketOrigin(r)
	case s.cfg.Auth != nil && who == nil:
		return nil, s.unidentified(r)
	}
	return nil, malformed
}

func (s *Server) socketClient(r *http.Request, who *auth.Caller) ws.Client {
	c := ws.Client{
		Remote: s.remote(r), Software: r.UserAgent(), Caller: who,
		Deny: func(who *auth.Caller, why string) *reply.Response { return s.notAllowed(r, who, why, "") },
		Active: func() *ws.Address {
			at := s.active()
			if at.Name == "" || at.Here {
				return nil
			}
			return &ws.Address{Native: at.Native, HTTP: basepath.Add(r.Context(), s.reachable(r, at))}
		},
	}
	if s.cfg.Auth != nil {
		c.Authenticate = func(token string) (*auth.Caller, *reply.Response) { return s.judge(r, token) }
	}
	if who != nil && secret(r) == "" {
		c.SignedOut = func() bool { return s.signedIn(r) == nil }
	}
	return c
}

// checkSocketOrigin refuses pages of other origins. Browsers always send Origin with a handshake.
func (s *Server) checkSocketOrigin(r *http.Request) *reply.Response {
	origin := r.Header.Get("Origin")
	if origin == "" || s.origins.trusted[origin] || strings.EqualFold(origin, s.scheme(r)+"://"+r.Host) {
		return nil
	}
	return s.foreignOrigin(r)
}
