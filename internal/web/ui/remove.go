package ui

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"strings"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
)

// removePage is the view model of the form that confirms removing a waiter.
type removePage struct {
	layout
	Key      []textSegment
	RawKey   string
	KeyURL   string
	Ticket   string
	Position string
	Owner    string
	Remote   string
	Waited   string
	Reason   string
	Problem  string
	NoWaiter bool // the waiter is no longer queued
}

// removeURL is like forceURL, for the form that removes a waiter.
func removeURL(key, ticket string) string {
	return "/ui/remove?" + url.Values{"key": {key}, "ticket": {ticket}}.Encode()
}

func (u *UI) serveRemoveForm(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	key := v.Get("key")
	if !u.authorizeAction(w, r, "Remove waiter", key) {
		return
	}
	p := u.newRemovePage(r, key, v.Get("ticket"))
	if p.NoWaiter {
		p.Problem = "This request is no longer waiting."
	}
	writePage(w, r, http.StatusOK, removeView(p))
}

func (u *UI) newRemovePage(r *http.Request, key, ticket string) removePage {
	v, _, _ := u.cfg.Node.View([]byte(key), 0, maxClaimsSearched)
	now := u.cfg.Node.Now()
	p := removePage{
		layout: u.newLayout(r, "locks", "Remove waiter"), Key: splitInvisible(key), RawKey: key, KeyURL: keyURL(key), Ticket: ticket, NoWaiter: true,
	}
	p.Live = false
	for i := range v.Waiters {
		if w := &v.Waiters[i]; !w.Ticket.IsZero() && hex.EncodeToString(w.Ticket[:]) == ticket {
			p.NoWaiter, p.Position = false, explain.GroupDigits(w.Position)
			p.Owner = w.Origin.Owner
			p.Remote = orDefault(w.Origin.Remote, "–")
			p.Waited = formatWholeSeconds(now.Sub(w.Since))
		}
	}
	return p
}

func (u *UI) handleRemoveWaiter(w http.ResponseWriter, r *http.Request) {
	in, ok := u.readForm(w, r)
	key := in.Get("key")
	if !ok || !u.authorizeAction(w, r, "Remove waiter", key) {
		return
	}
	reason := strings.TrimSpace(in.Get("reason"))
	refuse := func(status int, problem string) {
		p := u.newRemovePage(r, key, in.Get("ticket"))
		p.Problem, p.Reason = problem, reason
		writePage(w, r, status, removeView(p))
	}
	var ticket locks.Ticket
	raw, err := hex.DecodeString(in.Get("ticket"))
	copy(ticket[:], raw)
	reasonErr := u.cfg.CheckReason(reason)
	switch {
	case err != nil || len(raw) != len(ticket):
		refuse(http.StatusBadRequest, "The form has no ticket. Nothing was changed.")
	case reasonErr != nil:
		refuse(http.StatusBadRequest, invalidReasonMessage(reasonErr))
	default:
		action := Action{Kind: "remove-waiter", Key: key, Ticket: ticket, Reason: reason}
		owner := u.newRemovePage(r, key, in.Get("ticket")).Owner
		u.runAction(w, r, action, locks.OpRemoveWaiter, "&done=removed&owner="+url.QueryEscape(owner), refuse)
	}
}
