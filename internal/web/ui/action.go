package ui

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
)

// actionKind describes one of the forms that change the lock table.
type actionKind struct {
	name, title string
	field       string // names the hold or wait in a form or URL
	done        string // in the URL of the key's page, selects the confirmation
	gone        string // says that the hold or wait has ended
	op          locks.Op
	reason      locks.Reason // how the action ends it
}

var (
	forceRelease = &actionKind{"force-release", "Force release", "token", "forced", "This holder no longer holds the key", locks.OpForce, locks.ByForce}
	removeWaiter = &actionKind{"remove-waiter", "Remove waiter", "ticket", "removed", "This request is no longer waiting", locks.OpRemoveWaiter, locks.ByRemoval}
)

const backToKey = "Back to the key"

func (a Action) kind() *actionKind {
	if a.Kind == forceRelease.name {
		return forceRelease
	}
	return removeWaiter
}

// parse returns the action that a form or query names, and whether it has a valid token or ticket.
func (k *actionKind) parse(key string, in url.Values) (a Action, ok bool) {
	a = Action{Kind: k.name, Key: key, Reason: strings.TrimSpace(in.Get("reason"))}
	if k == forceRelease {
		token, err := strconv.ParseUint(in.Get(k.field), 10, 64)
		a.Token = locks.Token(token)
		return a, err == nil && token != 0
	}
	raw, err := hex.DecodeString(in.Get(k.field))
	copy(a.Ticket[:], raw)
	return a, err == nil && len(raw) == len(a.Ticket) && !a.Ticket.IsZero()
}

// doneURL returns the URL of the key's page with the confirmation of a.
func (a Action) doneURL() string {
	k, id := a.kind(), formatToken(a.Token)
	if k == removeWaiter {
		id = hex.EncodeToString(a.Ticket[:])
	}
	return keyURL(a.Key) + "&done=" + k.done + "&" + k.field + "=" + id
}

// readAction returns the action that a form or query names. If that is invalid or the caller may not
// take it, it writes an error page and returns false.
func (u *UI) readAction(w http.ResponseWriter, r *http.Request, k *actionKind, in url.Values) (Action, bool) {
	key := in.Get("key")
	if !u.authorizeKey(w, r, key) || !u.authorize(w, r, auth.Operate, key) {
		return Action{}, false
	}
	action, ok := k.parse(key, in)
	if !ok {
		u.writeKeyMessage(w, r, http.StatusBadRequest, key, k.title, "The form has no "+k.field+". Nothing was changed.")
	}
	return action, ok
}

func formStatus(problem string) int {
	if problem != "" {
		return http.StatusBadRequest
	}
	return http.StatusOK
}

// runAction runs and audits an action, and responds with its outcome.
func (u *UI) runAction(w http.ResponseWriter, r *http.Request, action Action) {
	if !u.cfg.Active().Here {
		u.writeNoAction(w, r, action, u.findFate(action))
		return
	}
	reply, ok := u.cfg.RunCommand(r, locks.Command{Op: action.kind().op, Key: []byte(action.Key), Token: action.Token, Ticket: action.Ticket})
	switch result := reply.Code.String(); {
	case !ok || reply.Code == locks.Moved: // the command may be in the log, and commit later
		u.audit(r, action, "unavailable")
		u.Unconfirmed(w, r, action.Key)
	case reply.Code == locks.ForceDone || reply.Code == locks.WaiterRemoved:
		u.audit(r, action, result)
		redirect(w, r, action.doneURL())
	case reply.Code == locks.HolderChanged || reply.Code == locks.NoSuchTicket:
		f := u.findFate(action)
		if f.isResultOf(action) {
			result = "repeated"
		}
		u.audit(r, action, result)
		u.writeNoAction(w, r, action, f)
	default:
		u.audit(r, action, result)
		u.writeKeyMessage(w, r, http.StatusConflict, action.Key, action.kind().title, "The request failed ("+result+").")
	}
}

func (u *UI) audit(r *http.Request, action Action, result string) {
	action.Result = result
	if u.cfg.Audit != nil {
		u.cfg.Audit(r, action)
	}
}

// writeNoAction responds to a form, or to a request for one, if its hold or wait has ended or this node
// is not active. It does not offer the form for another holder, which one more click would release.
func (u *UI) writeNoAction(w http.ResponseWriter, r *http.Request, action Action, f fate) {
	k, submitted := action.kind(), r.Method == http.MethodPost
	page := u.newKeyMessage(r, action.Key, k.title, "")
	active, status := u.cfg.Active().Here, http.StatusConflict
	if active && !submitted {
		status = http.StatusOK
	}
	switch {
	case f.isResultOf(action):
		redirect(w, r, action.doneURL())
		return
	case f.isKnown():
		page.Text = k.gone + ": " + f.String() + ". Nothing was changed."
	case active && submitted:
		page.Title = unknownOutcome
		page.Text = k.gone + " according to this node, which has no record of why. If you sent this form more than once, the outcome is unknown."
	case active: // its table may show a change that is not committed
		page.Text = k.gone + " according to this node, which has no record of why. If you have sent this form, the outcome is unknown."
	case submitted:
		page.Title = unknownOutcome
		page.Text = "Only the active node can do this. If you sent this form more than once, the outcome is unknown, " +
			"and it may still take effect. Check the key on the active node."
	default:
		page.Text = "Only the active node can do this. Check the key there first."
	}
	if page.Replica != nil && page.Replica.URL != "" {
		page.Link, page.LinkText = u.cfg.ActiveURL(r)+keyURL(action.Key), "Open the key on "+page.Replica.Active
	}
	u.writeMessage(w, r, status, page)
}

const unknownOutcome = "Outcome unknown"

// Unconfirmed responds to an action on key, or to a request for its form, that got no reply from the active node.
func (u *UI) Unconfirmed(w http.ResponseWriter, r *http.Request, key string) {
	title, text := unknownOutcome, "The node could not confirm the change, so the outcome is unknown. It may still take effect."
	if r.Method != http.MethodPost {
		title, text = "No response", "The active node did not respond."
	}
	u.writeKeyMessage(w, r, http.StatusServiceUnavailable, key, title, text+" Check the key when a node is active.")
}

func (u *UI) newKeyMessage(r *http.Request, key, title, text string) messagePage {
	return messagePage{layout: u.newLayout(r, "locks", title), Text: text, Link: keyURL(key), LinkText: backToKey}
}

func (u *UI) writeKeyMessage(w http.ResponseWriter, r *http.Request, status int, key, title, text string) {
	u.writeMessage(w, r, status, u.newKeyMessage(r, key, title, text))
}
