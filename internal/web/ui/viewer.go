package ui

import (
	"fmt"
	"net/http"
	"unicode/utf8"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/order"
)

// viewer is a node's state as filtered by one caller's rights. Pages read data about keys through
// it. As for the API, package auth decides those rights.
type viewer struct {
	ui         *UI
	caller     *auth.Caller
	isOperator bool // may see fencing tokens and tickets, and use the forms
}

func (u *UI) newViewer(r *http.Request) viewer {
	caller := u.cfg.Caller(r)
	return viewer{u, caller, caller.Has(auth.Operate)}
}

// findKeys runs q over the keys that the viewer may read.
func (vw viewer) findKeys(rows *node.Rows, q *order.Query) order.Page {
	if vw.caller.Limited() {
		q.Visible = vw.canRead
	}
	return q.Run(rows.Each)
}

func (vw viewer) canRead(key []byte) bool { return vw.caller.May(auth.Read, key) }

// keyCounts holds the numbers of keys, holders and waiters.
type keyCounts struct{ keys, held, waiting int }

// countKeys counts the keys that the viewer may read, and their holders and waiters.
func (vw viewer) countKeys() (n keyCounts) {
	if !vw.caller.Limited() {
		st := vw.ui.cfg.Node.Status().Stats
		return keyCounts{st.Keys, st.Held, st.Waiters}
	}
	vw.ui.cfg.Node.Rows().Each(false, func(g *locks.KeySummary) {
		if vw.canRead(g.Key) {
			n.keys++
			n.held += int(g.Holders)
			n.waiting += int(g.Waiters)
		}
	})
	return n
}

// recentEvents returns the latest events that match f. It hides fencing tokens from non-operators,
// because a token is enough to release a lock.
func (vw viewer) recentEvents(f EventFilter, limit int) []Event {
	f.For = vw.caller
	all := vw.ui.cfg.Events(f, limit)
	if !vw.isOperator {
		for i := range all {
			all[i].Token = 0
		}
	}
	return all
}

// authorizeKey reports whether a key from a URL or form is valid and the caller may read it. If
// not, it writes an error page.
func (u *UI) authorizeKey(w http.ResponseWriter, r *http.Request, key string) bool {
	if key != "" && len(key) <= locks.MaxKeyLength && utf8.ValidString(key) {
		return u.authorize(w, r, auth.Read, key)
	}
	u.writeMessage(w, r, http.StatusBadRequest, messagePage{
		layout: u.newLayout(r, "locks", "Invalid key"),
		Text:   fmt.Sprintf("A key must be 1 to %d bytes of UTF-8.", locks.MaxKeyLength),
		Link:   "/ui/locks", LinkText: "Keys",
	})
	return false
}

// authorize reports whether the caller has scope for key, or for all keys if key is "". If not, it
// records the denial and writes an error page.
func (u *UI) authorize(w http.ResponseWriter, r *http.Request, scope auth.Scope, key string) bool {
	reason := u.cfg.Caller(r).Refusal(scope, key)
	if reason == "" {
		return true
	}
	if u.cfg.OnDenied != nil {
		u.cfg.OnDenied(r, reason, key)
	}
	page := messagePage{layout: u.newLayout(r, "", "Not allowed"), Text: "Access denied: " + reason + ".", Link: "/ui/locks", LinkText: "Keys"}
	if key != "" && u.cfg.Caller(r).CanRead(key) {
		page.Link, page.LinkText = keyURL(key), backToKey
	}
	u.writeMessage(w, r, http.StatusForbidden, page)
	return false
}

// requireAllKeys restricts a page with node-wide data to callers who may read all keys.
func (u *UI) requireAllKeys(page http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if u.authorize(w, r, auth.Read, "") {
			page(w, r)
		}
	}
}
