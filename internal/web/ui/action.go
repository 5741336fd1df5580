package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"

	"holdfast/internal/locks"
)

// outcome is what became of an action that was not refused.
type outcome struct {
	action    Action // without a Result
	doneQuery string // selects the confirmation on the key's page; "" if the outcome is unknown
}

var refusalTexts = map[locks.Code]string{
	locks.HolderChanged: "The holder changed since you opened this page.",
	locks.NoSuchTicket:  "This request is no longer waiting.",
}

// runAction runs and audits an action, and responds with its outcome or calls refuse.
func (u *UI) runAction(w http.ResponseWriter, r *http.Request, action Action, op locks.Op, doneQuery string, refuse func(int, string)) {
	u.actionMu.Lock()
	reply, ok := u.cfg.RunCommand(r, locks.Command{Op: op, Key: []byte(action.Key), Token: action.Token, Ticket: action.Ticket})
	result := reply.Code.String()
	switch {
	case !ok || reply.Code == locks.Moved: // the command may be in the log, and commit later
		u.lastOutcome, result = outcome{action, ""}, "unavailable"
	case reply.Code == locks.ForceDone || reply.Code == locks.WaiterRemoved:
		u.lastOutcome = outcome{action, doneQuery}
	case action == u.lastOutcome.action: // a double click or a reload, which shares the first submission's outcome
		result = "repeated"
	}
	last := u.lastOutcome
	u.actionMu.Unlock()
	refused := action != last.action
	action.Result = result
	if u.cfg.Audit != nil {
		u.cfg.Audit(r, action)
	}
	switch {
	case refused:
		refuse(http.StatusConflict, cmp.Or(refusalTexts[reply.Code], "The request failed ("+result+").")+" Nothing was changed.")
	case last.doneQuery == "":
		u.Unconfirmed(w, r, action.Key)
	default:
		redirect(w, r, keyURL(action.Key)+last.doneQuery)
	}
}

// Unconfirmed responds to an action on key, or to a request for its form, that got no reply from the active node.
func (u *UI) Unconfirmed(w http.ResponseWriter, r *http.Request, key string) {
	title, text := "Outcome unknown", "The node could not confirm the change, so the outcome is unknown. It may still take effect."
	if r.Method != http.MethodPost {
		title, text = "No response", "The active node did not respond."
	}
	u.writeMessage(w, r, http.StatusServiceUnavailable, messagePage{
		layout: u.newLayout(r, "locks", title), Text: text + " Check the key when a node is active.", Link: keyURL(key), LinkText: "Back to the key",
	})
}

// confirmation describes the hold or wait that the query of an action's redirect names. It returns
// nil unless an event says that an operator has ended it.
func (vw viewer) confirmation(query url.Values) *flash {
	done := query.Get("done")
	if done == "" || !vw.isOperator {
		return nil
	}
	for _, e := range vw.recentEvents(EventFilter{Kind: "operator", Key: query.Get("key")}, maxKeyEvents) {
		at, owner := newDisplayTime(e.At).Text, splitInvisible(orDefault(e.Owner, "(no label)"))
		switch {
		case e.Kind != done:
		case done == "forced" && formatToken(e.Token) == query.Get("token"):
			return &flash{fmt.Sprintf("Force-released at %s: token %d, which was held by", at, e.Token), owner}
		case done == "removed" && e.Owner == query.Get("owner"):
			return &flash{fmt.Sprintf("Removed a waiter at %s:", at), owner}
		}
	}
	return nil
}
