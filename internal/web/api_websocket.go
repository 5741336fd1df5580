package web

import (
	"context"
	"net/http"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/web/basepath"
	"holdfast/internal/web/reply"
	"holdfast/internal/web/ws"
)

// handleWebSocket checks a handshake and hands the connection to package ws. Browsers cannot set
// headers, so a client without credentials is accepted and must authenticate in its hello message.
func (s *Server) handleWebSocket(w http.ResponseWriter, r *http.Request) {
	caller, errResp := s.checkSocketHandshake(r)
	if errResp != nil {
		reply.Send(w, r, errResp)
		return
	}
	s.webSockets.Serve(w, r, s.newSocketClient(r, caller))
}

// checkSocketHandshake returns the caller of a WebSocket handshake, if it has credentials, or an
// error response.
func (s *Server) checkSocketHandshake(r *http.Request) (caller *auth.Caller, errResp *reply.Response) {
	if s.cfg.Auth != nil {
		if caller, errResp = s.identifyCaller(r); errResp != nil {
			return nil, errResp
		}
	}
	malformed := ws.CheckHandshake(r, ws.Protocol)
	switch {
	case malformed == nil:
		return caller, s.checkSocketOrigin(r)
	case s.cfg.Auth != nil && caller == nil:
		return nil, s.rejectAnonymous(r)
	}
	return nil, malformed
}

func (s *Server) newSocketClient(r *http.Request, caller *auth.Caller) ws.Client {
	c := ws.Client{
		Remote: s.clientAddr(r), Software: r.UserAgent(), AuthToken: authTokenOf(r), Caller: caller,
		Deny: func(caller *auth.Caller, reason string) *reply.Response {
			return s.rejectForbidden(r, caller, reason, "")
		},
		Active: func() *ws.Address {
			at := s.activeNode()
			if at.Name == "" || at.Here {
				return nil
			}
			return &ws.Address{Native: at.Native, HTTP: basepath.Add(r.Context(), s.urlForClient(r, at)), ClusterID: at.ClusterID}
		},
	}
	if s.cfg.Auth != nil {
		c.Authenticate = func(token string) (*auth.Caller, *reply.Response) { return s.verifyAuthToken(r, token) }
	}
	if s.forwardsAll(r) {
		c.DialActive = func(ctx context.Context) (*websocket.Conn, func()) { return s.dialActive(ctx, r, ws.Protocol) }
	}
	if caller != nil && authTokenOf(r) == "" {
		c.SignedOut = func() bool { return s.cookieCaller(r) == nil }
	}
	return c
}

// checkSocketOrigin rejects WebSocket handshakes from untrusted origins. Browsers always send
// Origin with a handshake.
func (s *Server) checkSocketOrigin(r *http.Request) *reply.Response {
	origin := r.Header.Get("Origin")
	if origin == "" || s.allowsOrigin(r, origin) {
		return nil
	}
	return s.rejectForeignOrigin(r)
}
