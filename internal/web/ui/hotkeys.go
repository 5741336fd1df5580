package ui

import (
	"time"

	"holdfast/internal/history"
)

// hotKeys are the rankings on the overview.
type hotKeys struct {
	Period string
	Lists  []standout // none while history is disabled
}

func (s sight) hotKeys(now time.Time) hotKeys {
	store, since := s.u.cfg.Node.History(), now.Add(-history.HotWindow)
	if !store.Enabled() {
		return hotKeys{}
	}
	hot := store.Hot(history.Query{Since: since, Visible: s.sees, Limit: standoutRows})
	list := func(title, empty, outcome string, keys []history.KeyTotals, figure func(history.KeyTotals) string) standout {
		l := standout{Title: title, Empty: empty, URL: "/ui/history?outcome=" + outcome}
		for _, k := range keys {
			l.Rows = append(l.Rows, standoutRow{Key: k.Key, Figure: figure(k)})
		}
		return l
	}
	h := hotKeys{"in the last hour", []standout{
		list("Most time waited", "No waits.", "", hot.Waited, func(k history.KeyTotals) string { return span(k.Waited) }),
		list("Most expiries", "No expiries.", "expired", hot.Expiries, func(k history.KeyTotals) string { return number(k.Expiries) }),
		list("Most timeouts", "No timeouts.", "timeout", hot.Timeouts, func(k history.KeyTotals) string { return number(k.Timeouts) }),
	}}
	if hot.Complete.After(since) {
		h.Period += "; complete for the last " + span(now.Sub(hot.Complete))
	}
	return h
}
