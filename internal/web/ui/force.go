package ui

import (
	"net/http"
	"net/url"

	"holdfast/internal/locks"
)

// forcePage is the view model of the form that confirms a force release.
type forcePage struct {
	layout
	Key         []textSegment
	RawKey      string
	KeyURL      string
	Token       string
	Owner       string
	Remote      string
	HeldFor     string
	Lease       string
	Holder      holderRow
	NextOwner   string
	NextNeed    string // what that waiter needs; "" if that is obvious
	WaiterCount int
	Reason      string // as submitted, to refill the form
	TypedKey    string
	Problem     string // error message; "" if there is none
}

// forceURL returns the URL of the form. The form also posts to it, so that the key is known
// without the body, as for a sign-in.
func forceURL(key, token string) string {
	return "/ui/force?" + url.Values{"key": {key}, "token": {token}}.Encode()
}

func (u *UI) serveForceForm(w http.ResponseWriter, r *http.Request) {
	if action, ok := u.readAction(w, r, forceRelease, r.URL.Query()); ok {
		u.writeForceForm(w, r, action, "", "")
	}
}

// writeForceForm shows the form, or why it cannot be used. problem is empty unless it was submitted.
func (u *UI) writeForceForm(w http.ResponseWriter, r *http.Request, action Action, typed, problem string) {
	key := action.Key
	v, _, _ := u.cfg.Node.View([]byte(key), maxClaimsSearched, maxClaimsSearched)
	h := findHolder(&v, action)
	if h == nil || !u.cfg.Active().Here {
		u.writeNoAction(w, r, action, u.findFate(action))
		return
	}
	now := u.cfg.Node.Now()
	p := forcePage{
		layout: u.newLayout(r, "locks", forceRelease.title), Key: splitInvisible(key), RawKey: key, KeyURL: keyURL(key), WaiterCount: v.WaitersTotal,
		Token: formatToken(h.Token), Owner: h.Origin.Owner, Remote: orDefault(h.Origin.Remote, "–"), Holder: newHolderRow(key, h, now, true, false),
		HeldFor: formatWholeSeconds(now.Sub(h.Since)), Lease: formatWholeSeconds(h.Lease), Reason: action.Reason, TypedKey: typed, Problem: problem,
	}
	p.Live = false
	if v.Mode == locks.ModePool {
		p.WaiterCount = 0
		if next := nextForResource(&v, h.Origin.Resource); next != nil {
			p.NextOwner, p.WaiterCount = next.Origin.Owner, v.WaitersTotal
		}
	} else if len(v.Waiters) > 0 {
		p.NextOwner, p.NextNeed = v.Waiters[0].Origin.Owner, firstWaiterNeed(&v)
	}
	writePage(w, r, formStatus(problem), forceView(p))
}

func (u *UI) handleForceRelease(w http.ResponseWriter, r *http.Request) {
	in, ok := u.readForm(w, r)
	if !ok {
		return
	}
	action, ok := u.readAction(w, r, forceRelease, in)
	if !ok {
		return
	}
	switch typed, reasonErr := in.Get("typed"), u.cfg.CheckReason(action.Reason); {
	case typed != action.Key:
		u.writeForceForm(w, r, action, typed, "The confirmation does not match the key. Nothing was changed.")
	case reasonErr != nil:
		u.writeForceForm(w, r, action, typed, invalidReasonMessage(reasonErr))
	default:
		u.runAction(w, r, action)
	}
}

func invalidReasonMessage(reasonErr error) string {
	return "The reason " + reasonErr.Error() + ". Nothing was changed."
}
