package ui

import (
	"net/http"
	"net/url"
	"slices"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
	"holdfast/internal/node/history"
	"holdfast/internal/node/waitgraph"
	"holdfast/internal/web/owners"
)

// ownerURL returns the URL of an owner's page.
func ownerURL(name string) string { return "/ui/owner?name=" + url.QueryEscape(name) }

// ownerPage is the view model of one owner's page: what it holds, and the chain of owners that
// block it.
type ownerPage struct {
	layout
	Name       string
	Summary    string
	Chain      []chainRow
	Disabled   []waitgraph.Wait // its waits for resources that are all disabled
	Truncated  bool
	Holds      []holdRow
	HoldsTotal int
	History    historyList
	Unknown    *unknownOwner
}

type chainRow struct {
	waitgraph.Link
	ID     string
	Waited string
	Need   string     // what the waiter needs; "" if that is obvious
	Holder *holderRow // nil if the blocker is a waiter
}

type holdRow struct {
	Key     string
	Waiters string
	holderRow
}

func (u *UI) serveOwner(w http.ResponseWriter, r *http.Request) {
	name, viewer := r.URL.Query().Get("name"), u.newViewer(r)
	if name == "" {
		u.writeMessage(w, r, http.StatusBadRequest, messagePage{layout: u.newLayout(r, "", "No owner"), Text: "This URL names no owner.", Link: "/", LinkText: "Overview"})
		return
	}
	o := u.cfg.Node.Owner(name, viewer.caller)
	now := u.cfg.Node.Now()
	p := ownerPage{layout: u.newLayout(r, "", "Owner"), Name: name, Truncated: o.ChainTruncated, HoldsTotal: o.HoldsTotal}
	p.Summary = "holds " + explain.Pluralize(o.HoldsTotal, "lock") + ", waits for " + explain.GroupDigits(o.WaitsTotal)
	holder := func(key string, c *locks.Claim) holderRow {
		h := c.Holder(now)
		row := newHolderRow(key, &h, now, viewer.isOperator, false)
		u.markMissedExtensions(&row, &h)
		return row
	}
	for _, l := range o.Chain {
		row := chainRow{Link: l, Waited: explain.RoughDuration(now.Sub(l.Since))}
		row.ID = rowID(viewer.isOperator, l.Key, l.Owner, l.Since, l.Blocker.Token, l.Blocker.Origin.Owner)
		row.Need = explain.Wait{Pattern: l.Pattern, Shared: l.Shared, Limit: l.Limit, Weight: int(l.Weight), Ahead: l.Position - 1, Readers: l.Readers, Capacity: l.Capacity, InUse: l.InUse}.Need()
		if l.Blocker.Token != 0 {
			row.Holder = new(holder(l.Key, l.Blocker))
		}
		p.Chain = append(p.Chain, row)
	}
	p.Disabled = slices.DeleteFunc(o.Waits, func(w waitgraph.Wait) bool { return w.Disabled == nil })
	for _, h := range o.Holds[:min(len(o.Holds), maxHolderRows)] {
		p.Holds = append(p.Holds, holdRow{h.Key, explain.GroupDigits(h.Waiters), holder(h.Key, &h.Claim)})
	}
	p.History = viewer.findHistory(history.Query{Owner: name, Limit: maxRecentRecords}, url.Values{"owner": {name}})
	if o.HoldsTotal+o.WaitsTotal+len(p.History.Rows) == 0 {
		p.Unknown = viewer.checkOwner(name)
	}
	writePage(w, r, http.StatusOK, ownerView(p))
}

// unknownOwner is the notice that a page was asked for an owner label that the node does not know.
type unknownOwner struct {
	Name    string
	Similar []string
}

// checkOwner returns nil if name is empty or is an owner that the viewer may see. It scans the
// table and the history, so pages call it only if they have found nothing.
func (vw viewer) checkOwner(name string) *unknownOwner {
	if name == "" {
		return nil
	}
	if known, similar := owners.Lookup(vw.ui.cfg.Node, name, vw.caller); !known {
		return &unknownOwner{name, similar}
	}
	return nil
}
