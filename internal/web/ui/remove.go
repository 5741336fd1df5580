package ui

import (
	"encoding/hex"
	"net/http"
	"strings"

	"holdfast/internal/locks"
)

// removePage is the form that takes a waiter out of a queue.
type removePage struct {
	frame
	Key      []run
	Raw      string
	KeyURL   string
	Ticket   string
	Position string
	Owner    string
	Remote   string
	Waited   string
	Reason   string
	Problem  string
	Gone     bool // it does not wait any more
}

func (u *UI) removeForm(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	key := v.Get("key")
	if !u.mayAct(w, r, "Remove waiter", key) {
		return
	}
	p := u.removePage(r, key, v.Get("ticket"))
	if p.Gone {
		p.Problem = "This request is no longer waiting."
	}
	write(w, r, http.StatusOK, removeView(p))
}

func (u *UI) removePage(r *http.Request, key, ticket string) removePage {
	v, _, _ := u.cfg.Node.View([]byte(key), 0, searched)
	now := u.cfg.Node.Now()
	p := removePage{
		frame: u.frame(r, "locks", "Remove waiter"), Key: runs(key), Raw: key, KeyURL: keyURL(key), Ticket: ticket, Gone: true,
	}
	p.Live = false
	for i := range v.Waiters {
		if w := &v.Waiters[i]; !w.Ticket.IsZero() && hex.EncodeToString(w.Ticket[:]) == ticket {
			p.Gone, p.Position = false, number(w.Position)
			p.Owner, p.Remote, p.Waited = w.Origin.Owner, orElse(w.Origin.Remote, "–"), whole(now.Sub(w.Since))
		}
	}
	return p
}

func (u *UI) remove(w http.ResponseWriter, r *http.Request) {
	in, ok := u.form(w, r)
	key := in.Get("key")
	if !ok || !u.mayAct(w, r, "Remove waiter", key) {
		return
	}
	reason := strings.TrimSpace(in.Get("reason"))
	refuse := func(status int, problem string) {
		p := u.removePage(r, key, in.Get("ticket"))
		p.Problem, p.Reason = problem, reason
		write(w, r, status, removeView(p))
	}
	var ticket locks.Ticket
	raw, err := hex.DecodeString(in.Get("ticket"))
	copy(ticket[:], raw)
	unfit := u.cfg.CheckReason(reason)
	switch {
	case err != nil || len(raw) != len(ticket):
		refuse(http.StatusBadRequest, "The form has no ticket. Nothing was changed.")
	case unfit != nil:
		refuse(http.StatusBadRequest, reasonProblem(unfit))
	default:
		u.removeNow(w, r, key, ticket, reason, refuse)
	}
}

func (u *UI) removeNow(w http.ResponseWriter, r *http.Request, key string, ticket locks.Ticket, reason string, refuse func(int, string)) {
	reply, ok := u.act(r, Action{Kind: "remove-waiter", Key: key, Ticket: ticket, Reason: reason},
		locks.Command{Op: locks.OpRemoveWaiter, Key: []byte(key), Ticket: ticket})
	switch {
	case !ok:
		refuse(http.StatusServiceUnavailable, "The node did not respond in time, so the outcome is unknown. Check the key again.")
	case reply.Code == locks.WaiterRemoved:
		redirect(w, r, keyURL(key)+"&done=removed")
	default:
		refuse(http.StatusConflict, "This request is no longer waiting. Nothing was changed.")
	}
}
