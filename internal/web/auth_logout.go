package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"holdfast/internal/node"
)

// revocationList records signed-out sessions, so that a copy of their cookie is rejected. It is
// kept in memory only, so a node rejects all cookies issued before it started. The node that
// handles a sign-out notifies its peers.
type revocationList struct {
	mu        sync.Mutex // guards the fields below
	notBefore int64      // Unix seconds; cookies issued earlier are rejected
	issuedAt  map[loginSessionID]int64
}

// maxRevocations limits the revocation list. If it overflows, all sessions are revoked.
const maxRevocations = 10_000

func (l *revocationList) add(v *loginSession, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.issuedAt) >= maxRevocations {
		l.pruneLocked(now.Unix())
	}
	if l.issuedAt == nil {
		l.issuedAt = make(map[loginSessionID]int64)
	}
	l.issuedAt[v.id] = v.issuedAt
}

func (l *revocationList) pruneLocked(now int64) {
	for id, made := range l.issuedAt {
		if now >= made+int64(cookieLifetime/time.Second) {
			delete(l.issuedAt, id)
		}
	}
	if len(l.issuedAt) >= maxRevocations {
		l.issuedAt, l.notBefore = nil, now+1
	}
}

func (l *revocationList) isRevoked(v *loginSession) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, out := l.issuedAt[v.id]
	return out || v.issuedAt < l.notBefore
}

const logoutPath = "/ui/logout"

// signOut revokes every valid session cookie in r, on this node and its peers. Otherwise a cookie
// set by another port of the same host would keep the browser signed in.
func (s *Server) signOut(w http.ResponseWriter, r *http.Request) {
	var revoked []string
	for _, c := range r.Cookies() {
		if !strings.HasPrefix(strings.TrimPrefix(c.Name, s.secureCookiePrefix()), cookiePrefix) || len(revoked) == maxCookiesChecked {
			continue
		}
		if v := s.verifyCookie(c.Value, time.Now()); v != nil {
			s.revocations.add(v, time.Now())
			s.log.Info("signed out", "event", "auth", "identity", v.caller.Name(), "remote", s.clientAddr(r))
			revoked = append(revoked, c.Value)
			http.SetCookie(w, s.newHTTPCookie(r, c.Name, "", -1))
		}
	}
	if len(revoked) > 0 {
		s.RevokeCallers()
		if _, forwarded := forwardedFrom(r); !forwarded {
			s.broadcastSignOut(r, revoked)
		}
	}
	http.Redirect(w, r, s.cfg.BasePath+"/ui/login", http.StatusSeeOther)
}

// logoutTimeout limits how long a sign-out waits for unresponsive peers.
const logoutTimeout = 2 * time.Second

// broadcastSignOut asks all peers to revoke the cookies, and waits for their responses.
func (s *Server) broadcastSignOut(r *http.Request, cookies []string) {
	if len(s.clusterSecrets()) == 0 {
		return // without a cluster secret, only this node accepts the cookies
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.cfg.atDistance(logoutTimeout))
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range s.members() {
		if m.Self {
			continue
		}
		wg.Go(func() {
			if err := s.sendSignOut(ctx, r, &m, cookies); err != nil {
				s.log.Warn("sign-out did not reach a node: it accepts copies of the cookie until they expire or it restarts",
					"event", "auth", "node", m.Name, "err", err)
			}
		})
	}
	wg.Wait()
}

// sendSignOut sends the sign-out to one peer, signed as a forwarded request.
func (s *Server) sendSignOut(ctx context.Context, r *http.Request, m *node.Member, cookies []string) error {
	at := s.cfg.Peers[m.Name]
	if at == nil {
		return errors.New("it is not in HOLDFAST_PEERS")
	}
	out, err := http.NewRequestWithContext(ctx, http.MethodPost, at.Scheme+"://"+at.Host+logoutPath, nil)
	if err != nil {
		return err
	}
	for _, text := range cookies {
		out.AddCookie(&http.Cookie{Name: cookiePrefix, Value: text})
	}
	out.Header.Set(forwardedHeader, newForwardSignature(s.clusterSecrets()[0], time.Now(), out, s.clientAddr(r)))
	resp, err := s.forwardTransport.RoundTrip(out)
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusSeeOther {
		return fmt.Errorf("it responded with %s", resp.Status)
	}
	return nil
}
