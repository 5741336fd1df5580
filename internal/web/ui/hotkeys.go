package ui

import (
	"time"

	"holdfast/internal/history"
)

// hotKeys are the rankings on the overview.
type hotKeys struct {
	Period string
	Lists  []standout // none while history is disabled

	freshUntil time.Time
}

// hotKeysReuse times the duration of a ranking is how long it is reused: seconds with a full history.
const hotKeysReuse = 50

func (s sight) hotKeys(previous hotKeys) hotKeys {
	began, now := time.Now(), s.u.cfg.Node.WallTime(s.u.cfg.Node.Now())
	store, since := s.u.cfg.Node.History(), now.Add(-history.HotWindow)
	if !store.Enabled() || began.Before(previous.freshUntil) {
		return previous
	}
	hot := store.Hot(history.Query{Since: since, Visible: s.sees, Limit: standoutRows})
	list := func(title, empty, outcome string, keys []history.KeyTotals, figure func(history.KeyTotals) string) standout {
		l := standout{Title: title, Empty: empty, URL: "/ui/history?outcome=" + outcome}
		for _, k := range keys {
			l.Rows = append(l.Rows, standoutRow{Key: k.Key, Figure: figure(k)})
		}
		return l
	}
	h := hotKeys{Period: "in the last hour", freshUntil: began.Add(hotKeysReuse * time.Since(began)), Lists: []standout{
		list("Most time waited", "No waits.", "", hot.Waited, func(k history.KeyTotals) string { return span(k.Waited) }),
		list("Most expiries", "No expiries.", "expired", hot.Expiries, func(k history.KeyTotals) string { return number(k.Expiries) }),
		list("Most timeouts", "No timeouts.", "timeout", hot.Timeouts, func(k history.KeyTotals) string { return number(k.Timeouts) }),
	}}
	if hot.Complete.After(since) {
		h.Period += "; complete for the last " + span(now.Sub(hot.Complete))
	}
	return h
}
