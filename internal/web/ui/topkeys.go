package ui

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
)

// topKeys holds the rankings of keys on the overview.
type topKeys struct {
	at                                      locks.Time // when the table was scanned
	heldLongest, mostWaiters, waitedLongest []locks.Row
	hot                                     hotKeys
}

const topListSize = 5

// currentTopKeys returns rankings from a scan that started after the call did. Viewers of all keys
// that arrive during a scan share the next one, so many viewers cause few scans.
func (vw viewer) currentTopKeys() *topKeys {
	if vw.caller.Limited() {
		return vw.scanTopKeys(hotKeys{})
	}
	calledAt := vw.ui.cfg.Node.Now()
	vw.ui.mu.Lock()
	defer vw.ui.mu.Unlock()
	if vw.ui.cachedTop.at <= calledAt {
		vw.ui.cachedTop = vw.scanTopKeys(vw.ui.cachedTop.hot)
	}
	return vw.ui.cachedTop
}

// scanTopKeys ranks the keys in one pass over the table. It reuses hot if that is still fresh.
func (vw viewer) scanTopKeys(hot hotKeys) *topKeys {
	rows := vw.ui.cfg.Node.Rows()
	limited := vw.caller.Limited()
	var held, crowded, waited ranking
	rows.Each(true, func(g *locks.KeySummary) {
		if (limited && !vw.canRead(g.Key)) || vw.ui.cfg.Node.WaitsOnPurpose(g.Key) {
			return
		}
		if g.Holders > 0 {
			held.offer(g, -int64(g.HeldSince()))
		}
		if g.Waiters > 0 {
			crowded.offer(g, int64(g.Waiters))
			waited.offer(g, -int64(g.OldestWait()))
		}
	})
	return &topKeys{rows.At, held.rows(), crowded.rows(), waited.rows(), vw.rankHotKeys(hot)}
}

// ranking holds the topListSize rows with the highest scores, highest first. It is faster than
// package order, which also supports pagination.
type ranking []scoredRow

type scoredRow struct {
	score int64
	row   locks.Row
}

// offer considers one row. In a large table, most rows are rejected by the first comparison.
func (r *ranking) offer(g *locks.KeySummary, score int64) {
	all := *r
	if len(all) == topListSize {
		last := &all[topListSize-1]
		if score < last.score || (score == last.score && string(g.Key) < last.row.Key) {
			return
		}
	}
	entry := scoredRow{score, g.CopyRow()}
	at, _ := slices.BinarySearchFunc(all, entry, func(a, b scoredRow) int {
		return cmp.Or(cmp.Compare(b.score, a.score), strings.Compare(b.row.Key, a.row.Key))
	})
	all = slices.Insert(all, at, entry)
	*r = all[:min(len(all), topListSize)]
}

func (r ranking) rows() []locks.Row {
	rows := make([]locks.Row, len(r))
	for i := range r {
		rows[i] = r[i].row
	}
	return rows
}

func (vw viewer) topLists(top *topKeys) []topList {
	waiting := topList{Title: "Waiting longest", Relation: "wanted by", EmptyText: "No waiters.", URL: "/ui/locks?min_waiters=1&sort=oldest_wait"}
	for _, r := range top.waitedLongest {
		if v, _, _ := vw.ui.cfg.Node.View([]byte(r.Key), 0, 1); len(v.Waiters) > 0 {
			waiting.Rows = append(waiting.Rows, topListRow{Key: r.Key, Owner: v.Waiters[0].Origin.Owner, Value: explain.RoughDuration(top.at.Sub(v.Waiters[0].Since))})
		}
	}
	held := topList{Title: "Held longest", Relation: "held by", EmptyText: "No locks are held.", URL: "/ui/locks?sort=held_for"}
	for _, r := range top.heldLongest {
		held.Rows = append(held.Rows, vw.heldKeyRow(&r, explain.RoughDuration(top.at.Sub(r.HeldSince))))
	}
	crowded := topList{Title: "Most waiters", Relation: "held by", EmptyText: "No waiters.", URL: "/ui/locks?sort=waiters"}
	for _, r := range top.mostWaiters {
		crowded.Rows = append(crowded.Rows, vw.heldKeyRow(&r, explain.GroupDigits(r.Waiters)))
	}
	return []topList{waiting, held, crowded}
}

func (vw viewer) heldKeyRow(r *locks.Row, value string) topListRow {
	row := topListRow{Key: r.Key, Owner: r.Owner, Value: value}
	if h, found := vw.ui.cfg.Node.HolderOf(r); found {
		row.Liveness = h.Liveness
	}
	return row
}

// recentExpiries lists the leases that expired in the last hour.
func (vw viewer) recentExpiries(now time.Time) topList {
	list := topList{Title: "Expired in the last hour", Relation: "lost by", EmptyText: "No expiries.", URL: "/ui/events?kind=expired"}
	for _, e := range vw.recentEvents(EventFilter{Kind: "expired"}, topListSize) {
		if age := now.Sub(e.At); age < time.Hour {
			list.Rows = append(list.Rows, topListRow{ID: e.rowID(), Key: e.Key, Owner: e.Owner, Value: explain.RoughDuration(age) + " ago"})
		}
	}
	return list
}
