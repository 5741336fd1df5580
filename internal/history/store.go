package history

import (
	"iter"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"holdfast/internal/locks"
)

const (
	// segmentBytes is the unit of allocation and eviction, and what a reader copies under the mutex.
	segmentBytes = 16 << 10

	// MinBytes is the smallest limit that gives every class two segments.
	MinBytes = 8 * 2 * segmentBytes

	beforeAll = locks.Time(math.MinInt64)
)

// Store holds a node's records. It is safe for concurrent use.
type Store struct {
	// Static after construction.
	wall    WallClock
	enabled bool

	ranking sync.Mutex // held during Hot, whose memory grows with the store; before mu

	mu    sync.Mutex // guards what follows; taken on the lock path
	last  locks.Time // of the newest record
	pools [numClasses]pool
}

// pool holds the records of one class, oldest first.
type pool struct {
	segments []Batch // none is empty
	limit    int     // segments
	since    locks.Time
}

// New returns a store that grows up to limit bytes. Below MinBytes it keeps nothing.
func New(limit int64, wall WallClock, now locks.Time) *Store {
	s := &Store{wall: wall, enabled: limit >= MinBytes, last: beforeAll}
	for c := range s.pools {
		s.pools[c] = pool{limit: int(limit / 8 * classes[c].eighths / segmentBytes), since: now}
	}
	return s
}

// Enabled reports whether the store keeps anything.
func (s *Store) Enabled() bool { return s.enabled }

// Add copies the records of b. Those of one millisecond are first moved a nanosecond apart,
// which lets a time serve as a cursor, even on another node after a failover.
func (s *Store) Add(b Batch) {
	if !s.enabled {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range b.entries() {
		if s.last == beforeAll { // a replayed log reaches back before the start
			for c := range s.pools {
				s.pools[c].since = min(s.pools[c].since, e.ended())
			}
		}
		s.last = max(e.ended(), s.last+1)
		e.setEnded(s.last)
		s.pools[e.class()].add(e)
	}
}

func (p *pool) add(e entry) {
	if n := len(p.segments); n == 0 || len(p.segments[n-1])+len(e) > segmentBytes {
		p.beginSegment()
	}
	newest := &p.segments[len(p.segments)-1]
	*newest = append(*newest, e...)
}

func (p *pool) beginSegment() {
	if len(p.segments) < p.limit {
		p.segments = append(p.segments, make(Batch, 0, segmentBytes))
		return
	}
	p.segments = append(p.segments[1:], p.segments[0][:0])
	p.since = entry(p.segments[0]).ended()
}

// segmentsBefore counts the segments that begin before t.
func (p *pool) segmentsBefore(t locks.Time) int {
	return sort.Search(len(p.segments), func(i int) bool { return entry(p.segments[i]).ended() >= t })
}

// copySegment appends to buf the newest segment of a class that begins before t, if there is one.
func (s *Store) copySegment(buf Batch, c Class, t locks.Time) Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.pools[c].segmentsBefore(t); n > 0 {
		return append(buf, s.pools[c].segments[n-1]...)
	}
	return buf
}

// scan yields the entries of a class that ended in [since, before), newest first. Each is
// valid until the next.
func (s *Store) scan(c Class, since, before locks.Time) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		var entries []entry
		for buf := s.copySegment(nil, c, before); len(buf) > 0; buf = s.copySegment(buf[:0], c, entry(buf).ended()) {
			entries = slices.AppendSeq(entries[:0], buf.entries())
			for _, e := range slices.Backward(entries) {
				if e.ended() < since || e.ended() < before && !yield(e) {
					return
				}
			}
		}
	}
}

// Retention says how far back the records of each class reach.
type Retention [numClasses]time.Time

// Complete is the time since which no record has been evicted.
func (r Retention) Complete() time.Time { return slices.MaxFunc(r[:], time.Time.Compare) }

// Retention returns how far back the store reaches.
func (s *Store) Retention() (r Retention) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.pools {
		r[c] = s.wall(s.pools[c].since)
	}
	return r
}

// Bytes returns the memory in use.
func (s *Store) Bytes() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.pools {
		n += int64(len(s.pools[c].segments)) * segmentBytes
	}
	return n
}

// instant converts a wall time to the node's clock; the zero time becomes unset.
func (s *Store) instant(t time.Time, unset locks.Time) locks.Time {
	if t.IsZero() {
		return unset
	}
	return locks.Time(t.Sub(s.wall(0)))
}
