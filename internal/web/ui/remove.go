package ui

import (
	"encoding/hex"
	"net/http"
	"net/url"

	"holdfast/internal/base/explain"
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
}

// removeURL is like forceURL, for the form that removes a waiter.
func removeURL(key, ticket string) string {
	return "/ui/remove?" + url.Values{"key": {key}, "ticket": {ticket}}.Encode()
}

func (u *UI) serveRemoveForm(w http.ResponseWriter, r *http.Request) {
	if action, ok := u.readAction(w, r, removeWaiter, r.URL.Query()); ok {
		u.writeRemoveForm(w, r, action, "")
	}
}

// writeRemoveForm is like writeForceForm.
func (u *UI) writeRemoveForm(w http.ResponseWriter, r *http.Request, action Action, problem string) {
	key := action.Key
	v, _, _ := u.cfg.Node.View([]byte(key), 0, maxClaimsSearched)
	waiter := findWaiter(&v, action)
	if waiter == nil || !u.cfg.Active().Here {
		u.writeNoAction(w, r, action, u.findFate(action))
		return
	}
	p := removePage{
		layout: u.newLayout(r, "locks", removeWaiter.title), Key: splitInvisible(key), RawKey: key, KeyURL: keyURL(key),
		Ticket: hex.EncodeToString(action.Ticket[:]), Position: explain.GroupDigits(waiter.Position), Owner: waiter.Origin.Owner,
		Remote: orDefault(waiter.Origin.Remote, "–"), Waited: formatWholeSeconds(u.cfg.Node.Now().Sub(waiter.Since)), Reason: action.Reason, Problem: problem,
	}
	p.Live = false
	writePage(w, r, formStatus(problem), removeView(p))
}

func (u *UI) handleRemoveWaiter(w http.ResponseWriter, r *http.Request) {
	in, ok := u.readForm(w, r)
	if !ok {
		return
	}
	action, ok := u.readAction(w, r, removeWaiter, in)
	if !ok {
		return
	}
	if err := u.cfg.CheckReason(action.Reason); err != nil {
		u.writeRemoveForm(w, r, action, invalidReasonMessage(err))
		return
	}
	u.runAction(w, r, action)
}
