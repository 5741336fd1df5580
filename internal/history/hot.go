package history

import (
	"hash/maphash"
	"slices"
	"sort"
	"time"

	"holdfast/internal/locks"
)

// HotWindow is the default period of Hot.
const HotWindow = time.Hour

// KeyTotals sums the records of one key.
type KeyTotals struct {
	Key string
	Totals
}

// Totals are sums over records.
type Totals struct {
	Waited             time.Duration
	Expiries, Timeouts uint32
}

// HotKeys are three rankings, each highest first.
type HotKeys struct {
	Waited, Expiries, Timeouts []KeyTotals

	// Complete is the time since which every record was counted. If it is later than
	// the start of the period, the totals are lower bounds.
	Complete time.Time
}

// Hot ranks the keys by the records that match q's Since, Prefix and Visible. Every record may
// have another key, so it sums by hash first, and looks up the names of the leaders afterwards.
func (s *Store) Hot(q Query) HotKeys {
	s.ranking.Lock()
	defer s.ranking.Unlock()
	seed, sums := maphash.MakeSeed(), map[uint64]Totals{}
	s.eachCounted(&q, func(e entry) {
		hash := maphash.Bytes(seed, e.key())
		sums[hash] = sums[hash].plus(e)
	})
	var hot HotKeys
	s.eachCounted(&q, func(e entry) {
		hash := maphash.Bytes(seed, e.key())
		t := sums[hash]
		delete(sums, hash) // a key is ranked once
		hot.Waited = rank(hot.Waited, q.Limit, e.key(), t, func(t Totals) int64 { return int64(t.Waited) })
		hot.Expiries = rank(hot.Expiries, q.Limit, e.key(), t, func(t Totals) int64 { return int64(t.Expiries) })
		hot.Timeouts = rank(hot.Timeouts, q.Limit, e.key(), t, func(t Totals) int64 { return int64(t.Timeouts) })
	})
	retention := s.Retention()
	hot.Complete = slices.MaxFunc(append(retention[:Short], q.Since), time.Time.Compare)
	return hot
}

// eachCounted calls fn for the records that add to a total. Those of class Short never do.
func (s *Store) eachCounted(q *Query, fn func(entry)) {
	for c := range Short {
		for e := range s.scan(c, s.instant(q.Since, beforeAll), locks.Never) {
			if (e.waited() > 0 || e.outcome() != locks.ByRelease) && q.matches(e) {
				fn(e)
			}
		}
	}
}

func (t Totals) plus(e entry) Totals {
	t.Waited += e.waited()
	switch e.outcome() {
	case locks.ByExpiry:
		t.Expiries++
	case locks.ByTimeout:
		t.Timeouts++
	}
	return t
}

// rank adds a key to best if its value is positive and among the n highest. Ties keep their order.
func rank(best []KeyTotals, n int, key []byte, t Totals, value func(Totals) int64) []KeyTotals {
	if value(t) == 0 || len(best) == n && value(t) <= value(best[n-1].Totals) {
		return best
	}
	at := sort.Search(len(best), func(i int) bool { return value(best[i].Totals) < value(t) })
	best = slices.Insert(best, at, KeyTotals{string(key), t})
	return best[:min(len(best), n)]
}
