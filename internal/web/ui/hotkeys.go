package ui

import (
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/node/history"
)

// hotKeys holds the overview's rankings of keys by wait time, expiries and timeouts.
type hotKeys struct {
	Period string
	Lists  []topList // empty if history is disabled

	freshUntil time.Time
}

// hotKeysCacheFactor sets how long a ranking is cached, as a multiple of the time it took to
// compute. With a full history that is a few seconds.
const hotKeysCacheFactor = 50

func (vw viewer) rankHotKeys(previous hotKeys) hotKeys {
	began, now := time.Now(), vw.ui.cfg.Node.WallTime(vw.ui.cfg.Node.Now())
	store, since := vw.ui.cfg.Node.History(), now.Add(-history.HotWindow)
	if !store.Enabled() || began.Before(previous.freshUntil) {
		return previous
	}
	hot := vw.ui.cfg.Node.HotKeys(history.Query{Since: since, Visible: vw.canRead, Limit: topListSize})
	list := func(title, empty, outcome string, keys []history.KeyTotals, figure func(history.KeyTotals) string) topList {
		l := topList{Title: title, EmptyText: empty, URL: "/ui/history?outcome=" + outcome}
		for _, k := range keys {
			l.Rows = append(l.Rows, topListRow{Key: k.Key, Value: figure(k)})
		}
		return l
	}
	h := hotKeys{Period: "in the last hour, with waits in progress", freshUntil: began.Add(hotKeysCacheFactor * time.Since(began)), Lists: []topList{
		list("Most time waited", "No waits.", "", hot.Waited, func(k history.KeyTotals) string { return explain.RoughDuration(k.Waited) }),
		list("Most expiries", "No expiries.", "expired", hot.Expiries, func(k history.KeyTotals) string { return explain.GroupDigits(k.Expiries) }),
		list("Most timeouts", "No timeouts.", "timeout", hot.Timeouts, func(k history.KeyTotals) string { return explain.GroupDigits(k.Timeouts) }),
	}}
	if hot.Complete.After(since) {
		h.Period += "; complete for the last " + explain.RoughDuration(now.Sub(hot.Complete))
	}
	return h
}
