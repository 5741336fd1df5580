package history

import (
	"iter"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// Query selects records. A zero field matches everything, except that Limit is required.
type Query struct {
	Key, Prefix, Owner string
	ID                 uint64                // a hold's token, or the WaitID of a wait
	Outcome            string                // one of the names that Outcomes returns
	Slot               *uint16               // the hold had this slot number
	Since, Until       time.Time             // the wait or the hold overlaps this period
	Before             time.Time             // for the next page: Cursor of the last record received
	Visible            func(key []byte) bool // reports whether the caller may see a key
	Limit              int
}

// Find returns the matching records that ended last, newest first, and whether there are more.
func (s *Store) Find(q Query) (records []Record, more bool) {
	s.mu.Lock()
	before := min(s.toNodeTime(q.Before, locks.Never), s.lastEndTime+1) // one upper bound for all pools, or concurrent additions could leave gaps in the page
	s.mu.Unlock()
	since := s.toNodeTime(q.Since, minTime)
	for p := range numPools {
		enough := len(records) + q.Limit + 1
		for e := range s.scan(p, since, before) {
			if !q.matches(e) || !q.overlaps(e, s.wallClock) {
				continue
			}
			records = append(records, e.unpack(s.wallClock))
			if len(records) == enough {
				break
			}
		}
	}
	slices.SortFunc(records, func(a, b Record) int { return b.Cursor.Compare(a.Cursor) })
	return records[:min(len(records), q.Limit)], len(records) > q.Limit
}

// Owners yields the key and owner label of every record, long holds first. Both are valid until the
// next pair is yielded.
func (s *Store) Owners() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, owner []byte) bool) {
		for c := range numClasses {
			for e := range s.scanClass(c, minTime, locks.Never) {
				if !yield(e.key(), e.textField(textOwner)) {
					return
				}
			}
		}
	}
}

func (q *Query) overlaps(e packedRecord, wall WallClock) bool {
	ended := wall(e.endTime())
	requested := ended.Add(-e.held() - e.waited())
	return !ended.Before(q.Since) && (q.Until.IsZero() || !requested.After(q.Until))
}

func (q *Query) matches(e packedRecord) bool {
	return (q.Key == "" || q.Key == string(e.key())) &&
		(q.ID == 0 || q.ID == e.id()) &&
		e.keyHasPrefix(q.Prefix) &&
		(q.Owner == "" || q.Owner == string(e.textField(textOwner))) &&
		(q.Outcome == "" || q.Outcome == e.outcome().String()) &&
		(q.Slot == nil || e.hadSlot(*q.Slot)) &&
		(q.Visible == nil || q.Visible(e.key()))
}
