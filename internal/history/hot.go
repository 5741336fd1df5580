package history

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// HotWindow is the default period of Hot.
const HotWindow = time.Hour

// KeyTotals sums the records of one key.
type KeyTotals struct {
	Key                string
	Waited             time.Duration
	Expiries, Timeouts int64
}

// HotKeys are three rankings, each highest first.
type HotKeys struct {
	Waited, Expiries, Timeouts []KeyTotals

	// Complete is the time since which every record was counted. If it is later than
	// the start of the period, the totals are lower bounds.
	Complete time.Time
}

// Hot ranks the keys by the records that match q's Since, Prefix and Visible.
func (s *Store) Hot(q Query) HotKeys {
	hot, retention := HotKeys{Complete: q.Since}, s.Retention()
	var totals []KeyTotals
	index := map[string]int{}
	for c := range Short { // Short records add to no total
		if retention[c].After(hot.Complete) {
			hot.Complete = retention[c]
		}
		for e := range s.scan(c, s.instant(q.Since, beforeAll), locks.Never) {
			if e.waited() == 0 && e.outcome() == locks.ByRelease || !q.matches(e) {
				continue
			}
			i, known := index[string(e.key())]
			if !known {
				i, totals = len(totals), append(totals, KeyTotals{Key: string(e.key())})
				index[totals[i].Key] = i
			}
			totals[i].add(e)
		}
	}
	hot.Waited = top(totals, q.Limit, func(t KeyTotals) int64 { return int64(t.Waited) })
	hot.Expiries = top(totals, q.Limit, func(t KeyTotals) int64 { return t.Expiries })
	hot.Timeouts = top(totals, q.Limit, func(t KeyTotals) int64 { return t.Timeouts })
	return hot
}

func (t *KeyTotals) add(e entry) {
	t.Waited += e.waited()
	switch e.outcome() {
	case locks.ByExpiry:
		t.Expiries++
	case locks.ByTimeout:
		t.Timeouts++
	}
}

// top returns the n keys with the highest positive values. Ties keep their order.
func top(totals []KeyTotals, n int, value func(KeyTotals) int64) (best []KeyTotals) {
	for _, t := range totals {
		if value(t) == 0 || len(best) == n && value(t) <= value(best[n-1]) {
			continue
		}
		at, _ := slices.BinarySearchFunc(best, t, func(a, b KeyTotals) int { return cmp.Or(cmp.Compare(value(b), value(a)), -1) })
		best = slices.Insert(best, at, t)
		best = best[:min(len(best), n)]
	}
	return best
}
