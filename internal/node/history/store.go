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
	// segmentBytes is the unit of allocation and eviction, and the amount that a reader copies
	// while holding the mutex.
	segmentBytes = 16 << 10

	// MinBytes is the smallest limit that gives every pool two segments.
	MinBytes = 8 * 2 * segmentBytes

	minTime = locks.Time(math.MinInt64)
)

// Store holds a node's records. It is safe for concurrent use.
type Store struct {
	// Immutable after construction.
	wallClock WallClock
	enabled   bool

	hotMu sync.Mutex // serializes Hot, whose memory use grows with the store; taken before mu

	mu          sync.Mutex // guards the fields below; taken while serving lock requests
	lastEndTime locks.Time // end time of the newest record
	pools       [numPools]recordPool
}

// recordPool holds the records of one poolID, oldest first.
type recordPool struct {
	segments    []Batch // each holds at least one record
	maxSegments int
	// completeSince is the time since which no record has been evicted.
	completeSince locks.Time
}

// New returns a store that grows up to limit bytes. Below MinBytes it keeps nothing.
func New(limit int64, wall WallClock, now locks.Time) *Store {
	s := &Store{wallClock: wall, enabled: limit >= MinBytes, lastEndTime: minTime}
	for p := range s.pools {
		s.pools[p] = recordPool{maxSegments: int(limit / 8 * poolEighths[p] / segmentBytes), completeSince: now}
	}
	return s
}

// Enabled reports whether the store keeps anything.
func (s *Store) Enabled() bool { return s.enabled }

// Add copies the records of b into the store. It makes their end times unique by spacing those of
// one millisecond a nanosecond apart, so a time can serve as a paging cursor, even on another node
// after a failover.
func (s *Store) Add(b Batch) {
	if !s.enabled {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range b.records() {
		if s.lastEndTime == minTime { // a replayed journal has records from before the process started
			for p := range s.pools {
				s.pools[p].completeSince = min(s.pools[p].completeSince, e.endTime())
			}
		}
		s.lastEndTime = max(e.endTime(), s.lastEndTime+1)
		e.setEndTime(s.lastEndTime)
		s.pools[e.pool()].add(e)
	}
}

func (p *recordPool) add(e packedRecord) {
	if n := len(p.segments); n == 0 || len(p.segments[n-1])+len(e) > segmentBytes {
		p.beginSegment()
	}
	newest := &p.segments[len(p.segments)-1]
	*newest = append(*newest, e...)
}

func (p *recordPool) beginSegment() {
	if len(p.segments) < p.maxSegments {
		p.segments = append(p.segments, make(Batch, 0, segmentBytes))
		return
	}
	p.segments = append(p.segments[1:], p.segments[0][:0])
	p.completeSince = packedRecord(p.segments[0]).endTime()
}

// segmentsBefore counts the segments that begin before t.
func (p *recordPool) segmentsBefore(t locks.Time) int {
	return sort.Search(len(p.segments), func(i int) bool { return packedRecord(p.segments[i]).endTime() >= t })
}

// copySegment appends to buf the newest segment of a pool that begins before t, if there is one.
func (s *Store) copySegment(buf Batch, p poolID, t locks.Time) Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.pools[p].segmentsBefore(t); n > 0 {
		return append(buf, s.pools[p].segments[n-1]...)
	}
	return buf
}

// scan yields the records of a pool that ended in [since, before), newest first. Each is valid
// until the next is yielded.
func (s *Store) scan(p poolID, since, before locks.Time) iter.Seq[packedRecord] {
	return func(yield func(packedRecord) bool) {
		var entries []packedRecord
		for buf := s.copySegment(nil, p, before); len(buf) > 0; buf = s.copySegment(buf[:0], p, packedRecord(buf).endTime()) {
			entries = slices.AppendSeq(entries[:0], buf.records())
			for _, e := range slices.Backward(entries) {
				if e.endTime() < since || (e.endTime() < before && !yield(e)) {
					return
				}
			}
		}
	}
}

// scanClass is scan for all pools of a class.
func (s *Store) scanClass(c Class, since, before locks.Time) iter.Seq[packedRecord] {
	if c != Abnormal {
		return s.scan(poolID(c), since, before)
	}
	return func(yield func(packedRecord) bool) {
		nextLong, stop := iter.Pull(s.scan(longAbnormal, since, before))
		defer stop()
		long, more := nextLong()
		yieldLongFrom := func(t locks.Time) bool {
			for more && long.endTime() >= t {
				if !yield(long) {
					return false
				}
				long, more = nextLong()
			}
			return true
		}
		for e := range s.scan(poolID(c), since, before) {
			if !yieldLongFrom(e.endTime()) || !yield(e) {
				return
			}
		}
		yieldLongFrom(minTime)
	}
}

// Retention holds, for each class, the time since which its records are complete. That of Long
// also covers the long holds of class Abnormal.
type Retention [numClasses]time.Time

// Complete returns the time since which no record of any class has been evicted.
func (r Retention) Complete() time.Time { return slices.MaxFunc(r[:], time.Time.Compare) }

// Retention returns how far back the store reaches.
func (s *Store) Retention() (r Retention) {
	since := s.completeSince()
	for c := range numClasses {
		r[c] = s.wallClock(since[c])
	}
	for _, c := range []Class{Long, Abnormal} {
		r[c] = s.wallClock(max(since[c], since[longAbnormal]))
	}
	return r
}

func (s *Store) completeSince() (since [numPools]locks.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.pools {
		since[p] = s.pools[p].completeSince
	}
	return since
}

// Bytes returns the memory in use.
func (s *Store) Bytes() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.pools {
		n += int64(len(s.pools[p].segments)) * segmentBytes
	}
	return n
}

// toNodeTime converts a cursor to the time of its record, and a wall time to the earliest time that
// can have it. For the zero time it returns unset.
func (s *Store) toNodeTime(t time.Time, unset locks.Time) locks.Time {
	if t.IsZero() {
		return unset
	}
	return locks.Time(t.Sub(s.wallClock(0)))
}
