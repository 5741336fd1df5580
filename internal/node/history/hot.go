package history

import (
	"hash/maphash"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"holdfast/internal/locks"
)

// HotWindow is the default period that Store.Hot ranks.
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

// HotKeys holds three rankings of keys, each in descending order.
type HotKeys struct {
	Waited, Expiries, Timeouts []KeyTotals

	// Complete is the time since which every record was counted. If it is later than
	// the start of the period, the totals are lower bounds.
	Complete time.Time
}

// Hot ranks the keys by the records that match q's Since, Prefix and Visible, and by waiting: the
// time that each key's current waiters have waited. Every record may have a different key, so to
// save memory it sums by key hash, and finds the names of the top keys in a second pass.
func (s *Store) Hot(q Query, waiting map[string]time.Duration) HotKeys {
	s.hotMu.Lock()
	defer s.hotMu.Unlock()
	seed, sums := maphash.MakeSeed(), map[uint64]Totals{}
	s.eachRecordWithTotals(&q, func(e packedRecord) {
		hash := maphash.Bytes(seed, e.key())
		sums[hash] = sums[hash].withRecord(e)
	})
	var hot HotKeys
	rank := func(key []byte, inProgress time.Duration) {
		hash := maphash.Bytes(seed, key)
		t := sums[hash]
		delete(sums, hash) // so that each key is ranked only once
		t.Waited += inProgress
		hot.Waited = insertRanked(hot.Waited, q.Limit, key, t, func(t Totals) int64 { return int64(t.Waited) })
		hot.Expiries = insertRanked(hot.Expiries, q.Limit, key, t, func(t Totals) int64 { return int64(t.Expiries) })
		hot.Timeouts = insertRanked(hot.Timeouts, q.Limit, key, t, func(t Totals) int64 { return int64(t.Timeouts) })
	}
	for _, key := range slices.Sorted(maps.Keys(waiting)) { // sorted, so that ties keep their order between calls
		if strings.HasPrefix(key, q.Prefix) && (q.Visible == nil || q.Visible([]byte(key))) {
			rank([]byte(key), waiting[key])
		}
	}
	s.eachRecordWithTotals(&q, func(e packedRecord) { rank(e.key(), 0) })
	retention := s.Retention()
	hot.Complete = slices.MaxFunc(append(retention[:Short], q.Since), time.Time.Compare)
	return hot
}

// eachRecordWithTotals calls fn for the matching records that contribute to Totals. Records of class Short
// never do.
func (s *Store) eachRecordWithTotals(q *Query, fn func(packedRecord)) {
	for c := range Short {
		for e := range s.scanClass(c, s.toNodeTime(q.Since, minTime), locks.Never) {
			if (e.waited() > 0 || e.outcome() != locks.ByRelease) && q.matches(e) && q.overlaps(e, s.wallClock) {
				fn(e)
			}
		}
	}
}

func (t Totals) withRecord(e packedRecord) Totals {
	t.Waited += e.waited()
	switch e.outcome() {
	case locks.ByExpiry:
		t.Expiries++
	case locks.ByTimeout:
		t.Timeouts++
	}
	return t
}

// insertRanked adds a key to best if its value is positive and among the n highest. Ties keep their
// order.
func insertRanked(best []KeyTotals, n int, key []byte, t Totals, value func(Totals) int64) []KeyTotals {
	if value(t) == 0 || (len(best) == n && value(t) <= value(best[n-1].Totals)) {
		return best
	}
	at := sort.Search(len(best), func(i int) bool { return value(best[i].Totals) < value(t) })
	best = slices.Insert(best, at, KeyTotals{string(key), t})
	return best[:min(len(best), n)]
}
