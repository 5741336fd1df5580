package ui

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
	"holdfast/internal/node/history"
)

// maxClaimsSearched limits how many holders or waiters are searched for the one that a form refers
// to. The key page links to fewer, and those only move forward in their lists, so a longer search
// would only hold the node's mutex longer.
const maxClaimsSearched = 1000

// fate is what has become of the hold or wait that an action names. It is zero if that goes on, or if
// the node has no record of its end.
type fate struct {
	reason  locks.Reason
	granted bool // instead of a reason: the waiter holds the key
	at      time.Time
	owner   string
}

func (f fate) isKnown() bool { return f.reason != 0 || f.granted }

// isResultOf reports whether an operator has done what the action asks for.
func (f fate) isResultOf(a Action) bool { return f.reason == a.kind().reason }

var endTexts = map[locks.Reason]string{
	locks.ByRelease: "it released the lock", locks.ByExpiry: "its lease expired", locks.ByWithdrawal: "its grant could not be delivered",
	locks.BySupersede: "a merge dropped it", locks.ByTimeout: "it timed out", locks.ByCancel: "its client cancelled it",
	locks.ByDetach: "its client disconnected",
}

// String describes a known fate that no operator has caused.
func (f fate) String() string {
	if f.granted {
		return "it has been granted"
	}
	return endTexts[f.reason] + " at " + newDisplayTime(f.at).Text
}

// findFate looks at the table first. A node that has stepped down may have a record of an end that
// the cluster has not kept.
func (u *UI) findFate(a Action) fate {
	v, _, _ := u.cfg.Node.View([]byte(a.Key), maxClaimsSearched, maxClaimsSearched)
	if findHolder(&v, a) != nil || findWaiter(&v, a) != nil {
		return fate{}
	}
	id := cmp.Or(uint64(a.Token), history.WaitID(a.Ticket))
	records, _ := u.cfg.Node.History().Find(history.Query{Key: a.Key, ID: id, Limit: maxRecentRecords}) // several if a ticket was reused
	done, isDone := u.findActionResult(a, id, records)
	isGranted := !a.Ticket.IsZero() && slices.ContainsFunc(v.Holders, func(h locks.HolderView) bool { return h.Ticket == a.Ticket })
	switch {
	case isDone && isGranted: // the ticket was reused, and the form may be for either wait
		return fate{}
	case isDone:
		return done
	case isGranted:
		return fate{granted: true}
	case len(records) > 0:
		return fate{reason: records[0].Outcome, at: records[0].Ended, owner: records[0].Owner}
	}
	return fate{}
}

// findActionResult searches records, and then the feed, for an end that an operator has caused.
func (u *UI) findActionResult(a Action, id uint64, records []history.Record) (_ fate, found bool) {
	for _, r := range records {
		if r.Outcome == a.kind().reason {
			return fate{reason: r.Outcome, at: r.Ended, owner: r.Owner}, true
		}
	}
	for _, n := range u.cfg.Node.Feed().Recent(feed.Filter{Types: []feed.Type{feed.Forced, feed.Removed}, Key: a.Key}, maxClaimsSearched) {
		if cmp.Or(uint64(n.Token), n.WaitID) == id { // the history may be off
			return fate{reason: a.kind().reason, at: n.At, owner: n.Owner}, true
		}
	}
	return fate{}, false
}

// findHolder returns the holder that a force release names, or nil.
func findHolder(v *locks.KeyView, a Action) *locks.HolderView {
	if i := slices.IndexFunc(v.Holders, func(h locks.HolderView) bool { return h.Token == a.Token }); i >= 0 {
		return &v.Holders[i]
	}
	return nil
}

// findWaiter returns the waiter that a removal names, or nil.
func findWaiter(v *locks.KeyView, a Action) *locks.WaiterView {
	if i := slices.IndexFunc(v.Waiters, func(w locks.WaiterView) bool { return w.Ticket == a.Ticket }); i >= 0 && !a.Ticket.IsZero() {
		return &v.Waiters[i]
	}
	return nil
}

// confirmation describes the hold or wait that the query of Action.doneURL names. It returns nil
// unless an operator has ended it.
func (vw viewer) confirmation(key string, query url.Values) *flash {
	k := removeWaiter
	if query.Get("done") == forceRelease.done {
		k = forceRelease
	}
	action, ok := k.parse(key, query)
	if !ok || query.Get("done") != k.done || !vw.isOperator {
		return nil
	}
	f := vw.ui.findFate(action)
	switch at, owner := newDisplayTime(f.at).Text, splitInvisible(orDefault(f.owner, "(no label)")); {
	case !f.isResultOf(action):
		return nil
	case k == forceRelease:
		return &flash{fmt.Sprintf("Force-released at %s: token %d, which was held by", at, action.Token), owner}
	default:
		return &flash{fmt.Sprintf("Removed a waiter at %s:", at), owner}
	}
}
