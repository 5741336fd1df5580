package ui

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
)

// forcePage is the view model of the form that confirms a force release.
type forcePage struct {
	layout
	Key           []textSegment
	RawKey        string
	KeyURL        string
	Token         string
	Owner         string
	Remote        string
	HeldFor       string
	Lease         string
	Holder        holderRow
	NextOwner     string
	NextNeed      string // what that waiter needs; "" if that is obvious
	WaiterCount   int
	Reason        string // as submitted, to refill the form
	TypedKey      string
	Problem       string // error message; "" if there is none
	HolderChanged bool   // the requested token no longer holds the key, but another does
	NoHolder      bool   // the key has no holder
}

// forceURL returns the URL of the form. The form also posts to it, so that the page of a refusal can
// be loaded again after signing in.
func forceURL(key, token string) string {
	return "/ui/force?" + url.Values{"key": {key}, "token": {token}}.Encode()
}

// maxClaimsSearched limits how many holders or waiters are searched for the one that a form refers
// to. The key page links to fewer, and those only move forward in their lists, so a longer search
// would only hold the node's mutex longer.
const maxClaimsSearched = 1000

// authorizeAction reports whether key is valid, the caller may operate on it, and this node is
// active. If not, it writes an error page.
func (u *UI) authorizeAction(w http.ResponseWriter, r *http.Request, title, key string) bool {
	if !u.authorizeKey(w, r, key) || !u.authorize(w, r, auth.Operate, key) {
		return false
	}
	if u.cfg.Active().Here {
		return true
	}
	n := messagePage{
		layout: u.newLayout(r, "locks", title), Link: "/ui/locks", LinkText: "Keys",
		Text: "Only the active node can do this.",
	}
	if n.Replica != nil && n.Replica.URL != "" {
		n.Text += " Open the page there and check the current state first."
		n.Link, n.LinkText = n.Replica.URL, "Open "+n.Replica.Active
	}
	u.writeMessage(w, r, http.StatusConflict, n)
	return false
}

func (u *UI) serveForceForm(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	key := v.Get("key")
	if !u.authorizeAction(w, r, "Force release", key) {
		return
	}
	p := u.newForcePage(r, key, v.Get("token"))
	if p.NoHolder || p.HolderChanged {
		p.Problem = "The holder has changed since the previous page."
	}
	writePage(w, r, http.StatusOK, forceView(p))
}

// newForcePage describes the holder with token or, if there is none, the key's first holder.
func (u *UI) newForcePage(r *http.Request, key, token string) forcePage {
	v, _, _ := u.cfg.Node.View([]byte(key), maxClaimsSearched, 1)
	now := u.cfg.Node.Now()
	p := forcePage{layout: u.newLayout(r, "locks", "Force release"), Key: splitInvisible(key), RawKey: key, KeyURL: keyURL(key), WaiterCount: v.WaitersTotal}
	p.Live = false
	if len(v.Waiters) > 0 {
		p.NextOwner, p.NextNeed = v.Waiters[0].Origin.Owner, firstWaiterNeed(&v)
	}
	if len(v.Holders) == 0 {
		p.NoHolder = true
		return p
	}
	h := &v.Holders[0]
	p.HolderChanged = true
	for i := range v.Holders {
		if formatToken(v.Holders[i].Token) == token {
			h, p.HolderChanged = &v.Holders[i], false
		}
	}
	p.Token = formatToken(h.Token)
	p.Owner = h.Origin.Owner
	p.Remote = orDefault(h.Origin.Remote, "–")
	p.Holder = newHolderRow(key, h, now, true, false)
	p.HeldFor, p.Lease = formatWholeSeconds(now.Sub(h.Since)), formatWholeSeconds(h.Lease)
	return p
}

func (u *UI) handleForceRelease(w http.ResponseWriter, r *http.Request) {
	in, ok := u.readForm(w, r)
	key := in.Get("key")
	if !ok || !u.authorizeAction(w, r, "Force release", key) {
		return
	}
	token, err := strconv.ParseUint(in.Get("token"), 10, 64)
	reason, typed := strings.TrimSpace(in.Get("reason")), in.Get("typed")
	refuse := func(status int, problem string) {
		p := u.newForcePage(r, key, in.Get("token"))
		p.Problem = problem
		p.Reason = reason
		p.TypedKey = typed
		if p.HolderChanged || p.NoHolder {
			p.TypedKey = "" // a different holder needs a new confirmation
			if status != http.StatusConflict {
				p.Problem += " The holder has changed, too."
			}
		}
		writePage(w, r, status, forceView(p))
	}
	reasonErr := u.cfg.CheckReason(reason)
	switch {
	case err != nil:
		refuse(http.StatusBadRequest, "The form has no token. Nothing was changed.")
	case typed != key:
		refuse(http.StatusBadRequest, "The confirmation does not match the key. Nothing was changed.")
	case reasonErr != nil:
		refuse(http.StatusBadRequest, invalidReasonMessage(reasonErr))
	default:
		action := Action{Kind: "force-release", Key: key, Token: locks.Token(token), Reason: reason}
		u.runAction(w, r, action, locks.OpForce, "&done=forced&token="+formatToken(action.Token), refuse)
	}
}

func invalidReasonMessage(reasonErr error) string {
	return "The reason " + reasonErr.Error() + ". Nothing was changed."
}
