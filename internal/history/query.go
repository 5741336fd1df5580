package history

import (
	"slices"
	"time"

	"holdfast/internal/locks"
)

// Query selects records. A zero field matches everything, except that Limit is required.
type Query struct {
	Key, Prefix, Owner string
	Outcome            string                // one of Outcomes
	Since, Until       time.Time             // the wait or the hold overlaps this period
	Before             time.Time             // for the next page: Ended of the last record received
	Visible            func(key []byte) bool // the keys that the caller may see
	Limit              int
}

// Find returns the matching records that ended last, newest first, and whether there are more.
func (s *Store) Find(q Query) (records []Record, more bool) {
	s.mu.Lock()
	before := min(s.instant(q.Before, locks.Never), s.last+1) // one cut for all classes, or the page could have holes
	s.mu.Unlock()
	since, until := s.instant(q.Since, beforeAll), s.instant(q.Until, locks.Never)
	for c := range numClasses {
		enough := len(records) + q.Limit + 1
		for e := range s.scan(c, since, before) {
			if !q.matches(e) || e.ended().Add(-e.held()-e.waited()) > until {
				continue
			}
			if records = append(records, e.record(s.wall)); len(records) == enough {
				break
			}
		}
	}
	slices.SortFunc(records, func(a, b Record) int { return b.Ended.Compare(a.Ended) })
	return records[:min(len(records), q.Limit)], len(records) > q.Limit
}

func (q *Query) matches(e entry) bool {
	return (q.Key == "" || q.Key == string(e.key())) &&
		e.keyHasPrefix(q.Prefix) &&
		(q.Owner == "" || q.Owner == string(e.label(textOwner))) &&
		(q.Outcome == "" || q.Outcome == e.outcome().String()) &&
		(q.Visible == nil || q.Visible(e.key()))
}
