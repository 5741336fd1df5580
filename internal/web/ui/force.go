package ui

import (
	"net/http"
	"strconv"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
)

// forcePage is the form that takes a lock from its holder.
type forcePage struct {
	frame
	Key     []run
	Raw     string
	KeyURL  string
	Token   string
	Owner   string
	Remote  string
	HeldFor string
	Lease   string
	Next    string
	Waiting int
	Reason  string // as it was typed
	Typed   string
	Problem string // why nothing was done; "" = nothing was tried
	Changed bool   // the holder is another one than the form was made for
	Gone    bool   // nobody holds the key any more
}

// searched is how many holders, or places of a queue, are looked through for the
// one that a form is about. The key's page links to fewer, and whoever stands on
// it only moves forward: more would hold up the node for nothing.
const searched = 1000

// mayAct judges the key of a form that is to be shown or taken, and whether who
// asks may act on it here. It answers where not.
func (u *UI) mayAct(w http.ResponseWriter, r *http.Request, title, key string) bool {
	if !u.mayLook(w, r, key) || !u.allows(w, r, auth.Operate, key) {
		return false
	}
	if u.cfg.Active().Here {
		return true
	}
	n := notice{
		frame: u.frame(r, "locks", title), Link: "/ui/locks", Go: "Keys",
		Text: "Only the active node can do this. Nothing was changed.",
	}
	if n.Replica != nil && n.Replica.URL != "" {
		n.Text += " Open the page there and check the current state first."
		n.Link, n.Go = n.Replica.URL, "Open "+n.Replica.Active
	}
	u.say(w, r, http.StatusConflict, n)
	return false
}

func (u *UI) forceForm(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	key := v.Get("key")
	if !u.mayAct(w, r, "Force release", key) {
		return
	}
	p := u.forcePage(r, key, v.Get("token"))
	if p.Gone || p.Changed {
		p.Problem = "The holder has changed since the previous page."
	}
	write(w, r, http.StatusOK, forceView(p))
}

// forcePage shows the holder that has the token, or else who holds the key now.
func (u *UI) forcePage(r *http.Request, key, token string) forcePage {
	v, _, _ := u.cfg.Node.View([]byte(key), searched, 1)
	now := u.cfg.Node.Now()
	p := forcePage{frame: u.frame(r, "locks", "Force release"), Key: runs(key), Raw: key, KeyURL: keyURL(key), Waiting: v.WaitersTotal}
	p.Live = false
	if len(v.Waiters) > 0 {
		p.Next = v.Waiters[0].Origin.Owner
	}
	if len(v.Holders) == 0 {
		p.Gone = true
		return p
	}
	h := &v.Holders[0]
	p.Changed = true
	for i := range v.Holders {
		if tokenText(v.Holders[i].Token) == token {
			h, p.Changed = &v.Holders[i], false
		}
	}
	p.Token, p.Owner, p.Remote = tokenText(h.Token), h.Origin.Owner, orElse(h.Origin.Remote, "–")
	p.HeldFor, p.Lease = whole(now.Sub(h.Since)), whole(h.Lease)
	return p
}

func (u *UI) force(w http.ResponseWriter, r *http.Request) {
	in, ok := u.form(w, r)
	key := in.Get("key")
	if !ok || !u.mayAct(w, r, "Force release", key) {
		return
	}
	token, err := strconv.ParseUint(in.Get("token"), 10, 64)
	reason, typed := strings.TrimSpace(in.Get("reason")), in.Get("typed")
	refuse := func(status int, problem string) {
		p := u.forcePage(r, key, in.Get("token"))
		p.Problem, p.Reason, p.Typed = problem, reason, typed
		if p.Changed || p.Gone {
			p.Typed = "" // for another holder one decides anew
			if status != http.StatusConflict {
				p.Problem += " The holder has changed, too."
			}
		}
		write(w, r, status, forceView(p))
	}
	unfit := u.cfg.CheckReason(reason)
	switch {
	case err != nil:
		refuse(http.StatusBadRequest, "The form has no token. Nothing was changed.")
	case typed != key:
		refuse(http.StatusBadRequest, "The confirmation does not match the key. Nothing was changed.")
	case unfit != nil:
		refuse(http.StatusBadRequest, reasonProblem(unfit))
	default:
		u.forceNow(w, r, key, locks.Token(token), reason, refuse)
	}
}

// forceNow does it, and says how it went.
func (u *UI) forceNow(w http.ResponseWriter, r *http.Request, key string, token locks.Token, reason string, refuse func(int, string)) {
	reply, ok := u.act(r, Action{Kind: "force-release", Key: key, Token: token, Reason: reason},
		locks.Command{Op: locks.OpForce, Key: []byte(key), Token: token})
	switch {
	case !ok:
		refuse(http.StatusServiceUnavailable, "The node did not respond in time, so the outcome is unknown. Check the key again.")
	case reply.Code == locks.ForceDone:
		redirect(w, r, keyURL(key)+"&done=forced")
	case reply.Code == locks.HolderChanged:
		refuse(http.StatusConflict, "The holder changed since you opened this page. Nothing was changed.")
	default:
		refuse(http.StatusConflict, "The request failed ("+reply.Code.String()+"). Nothing was changed.")
	}
}

func reasonProblem(unfit error) string {
	return "The reason " + unfit.Error() + ". Nothing was changed."
}

// act runs the command of an operator, and tells of it whatever becomes of it: one
// that was not answered may have been done.
func (u *UI) act(r *http.Request, did Action, c locks.Command) (reply locks.Reply, ok bool) {
	reply, ok = u.cfg.Ask(r, c)
	if did.Result = "unavailable"; ok {
		did.Result = reply.Code.String()
	}
	if u.cfg.Audit != nil {
		u.cfg.Audit(r, did)
	}
	return reply, ok
}
