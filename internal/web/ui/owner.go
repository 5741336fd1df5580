package ui

import (
	"net/http"
	"net/url"

	"holdfast/internal/history"
	"holdfast/internal/locks"
	"holdfast/internal/waitgraph"
)

// ownerURL is the page of an owner.
func ownerURL(name string) string { return "/ui/owner?name=" + url.QueryEscape(name) }

// ownerPage answers "why is my job stuck?".
type ownerPage struct {
	frame
	Name       string
	Summary    string
	Chain      []chainRow
	Truncated  bool
	Holds      []holdRow
	HoldsTotal int
	History    historyList
}

type chainRow struct {
	waitgraph.Link
	Waited string
	Holder *holderRow // nil if the blocker is a waiter
}

type holdRow struct {
	Key     string
	Waiters string
	holderRow
}

func (u *UI) owner(w http.ResponseWriter, r *http.Request) {
	name, sight := r.URL.Query().Get("name"), u.sight(r)
	if name == "" {
		u.say(w, r, http.StatusBadRequest, notice{frame: u.frame(r, "", "No owner"), Text: "This URL names no owner.", Link: "/", Go: "Overview"})
		return
	}
	o := u.cfg.Node.Owner(name, sight.who)
	now := u.cfg.Node.Now()
	p := ownerPage{frame: u.frame(r, "", "Owner"), Name: name, Truncated: o.ChainTruncated, HoldsTotal: o.HoldsTotal}
	p.Summary = "holds " + counted(o.HoldsTotal, "lock") + ", waits for " + number(o.WaitsTotal)
	holder := func(key string, c *locks.Claim) holderRow {
		return holderRowOf(key, new(c.Holder(now)), now, sight.operate, false)
	}
	for _, l := range o.Chain {
		row := chainRow{Link: l, Waited: span(now.Sub(l.Since))}
		if l.Blocker.Token != 0 {
			row.Holder = new(holder(l.Key, l.Blocker))
		}
		p.Chain = append(p.Chain, row)
	}
	for _, h := range o.Holds[:min(len(o.Holds), holdersShown)] {
		p.Holds = append(p.Holds, holdRow{h.Key, number(h.Waiters), holder(h.Key, &h.Claim)})
	}
	p.History = sight.history(history.Query{Owner: name, Limit: recentRecords}, url.Values{"owner": {name}})
	write(w, r, http.StatusOK, ownerView(p))
}
