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

// revocations remembers who has signed out, so that a copy of the cookie is worth
// nothing. That is one process's memory: a node takes no cookie from before it
// started, and the one that a browser signs out at tells the others.
type revocations struct {
	mu    sync.Mutex // guards what follows
	since int64      // cookies made before, in seconds since 1970, are not good
	made  map[visitID]int64
}

// maxRevocations bounds what is remembered. Beyond it everybody has to sign in anew.
const maxRevocations = 10_000

func (f *revocations) add(v *visit, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.made) >= maxRevocations {
		f.forgetLocked(now.Unix())
	}
	if f.made == nil {
		f.made = make(map[visitID]int64)
	}
	f.made[v.id] = v.made
}

func (f *revocations) forgetLocked(now int64) {
	for id, made := range f.made {
		if now >= made+int64(cookieLife/time.Second) {
			delete(f.made, id)
		}
	}
	if len(f.made) >= maxRevocations {
		f.made, f.since = nil, now+1
	}
}

func (f *revocations) ended(v *visit) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, out := f.made[v.id]
	return out || v.made < f.since
}

const logoutPath = "/ui/logout"

// signOut ends what every good cookie that comes with r stands for, here and at the
// other nodes: one from another port would sign the browser in again.
func (s *Server) signOut(w http.ResponseWriter, r *http.Request) {
	var ended []string
	for _, c := range r.Cookies() {
		if !strings.HasPrefix(strings.TrimPrefix(c.Name, s.securePrefix()), cookiePrefix) || len(ended) == mostCookies {
			continue
		}
		if v := s.readCookie(c.Value, time.Now()); v != nil {
			s.revocations.add(v, time.Now())
			s.log.Info("signed out", "event", "auth", "identity", v.who.Name(), "remote", s.remote(r))
			ended = append(ended, c.Value)
			http.SetCookie(w, s.cookie(r, c.Name, "", -1))
		}
	}
	if len(ended) > 0 {
		s.RevokeCallers()
		if _, forwarded := forwardedFrom(r); !forwarded {
			s.tellOthers(r, ended)
		}
	}
	http.Redirect(w, r, s.cfg.BasePath+"/ui/login", http.StatusSeeOther)
}

// logoutTimeout bounds how long a browser waits for nodes that don't answer.
const logoutTimeout = 2 * time.Second

// tellOthers has the other nodes end those cookies too, and returns when they have.
func (s *Server) tellOthers(r *http.Request, cookies []string) {
	if len(s.secrets()) == 0 {
		return // they are good at this node only
	}
	ctx, cancel := context.WithTimeout(r.Context(), logoutTimeout)
	defer cancel()
	var told sync.WaitGroup
	for _, m := range s.members() {
		if m.Self {
			continue
		}
		told.Go(func() {
			if err := s.tellOther(ctx, r, &m, cookies); err != nil {
				s.log.Warn("sign-out did not reach a node: it accepts copies of the cookie until they expire or it restarts",
					"event", "auth", "node", m.Name, "err", err)
			}
		})
	}
	told.Wait()
}

// tellOther repeats the browser's request at another node, marked as one that was
// forwarded.
func (s *Server) tellOther(ctx context.Context, r *http.Request, m *node.Member, cookies []string) error {
	at := s.nearest(r, node.ActiveNode{Name: m.Name, HTTP: m.HTTP})
	if at == nil {
		return errors.New("its HTTP address is unknown")
	}
	out, err := http.NewRequestWithContext(ctx, http.MethodPost, at.Scheme+"://"+at.Host+logoutPath, nil)
	if err != nil {
		return err
	}
	for _, text := range cookies {
		out.AddCookie(&http.Cookie{Name: cookiePrefix, Value: text})
	}
	out.Header.Set(markHeader, newMark(s.secrets()[0], time.Now(), out, s.remote(r)))
	answer, err := s.forwarding.RoundTrip(out)
	if err != nil {
		return err
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusSeeOther {
		return fmt.Errorf("it responded with %s", answer.Status)
	}
	return nil
}
