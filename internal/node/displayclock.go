package node

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/locks"
)

const (
	// displayCheckInterval keeps the cost of reading the system clock away from most requests.
	displayCheckInterval = time.Millisecond

	// minDisplayStep is the smallest difference from the system clock that displayed times follow.
	minDisplayStep = skewClearThreshold

	// maxShifts limits the steps that are remembered in each direction.
	maxShifts = 1024
)

// displayClock dates events by what the system clock said when they happened. Nothing is decided by it.
//
// It converts in two stages. Monotonic time plus the forward steps, such as sleeps, is history time,
// which never falls and has room for what peers recorded during a sleep. History time plus the
// backward steps is wall time.
type displayClock struct {
	// Immutable after construction.
	zero    time.Time
	stepped func() time.Duration

	forward, backward shifts
	nextCheckAt       atomic.Int64 // a locks.Time, later than all that were passed to follow

	mu       sync.Mutex    // guards followed, and serializes changes of the fields above
	followed time.Duration // sum of all steps
}

// follow records a step of the system clock since the last call, if there was one.
func (d *displayClock) follow(now locks.Time) {
	if int64(now) < d.nextCheckAt.Load() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	from := locks.Time(d.nextCheckAt.Load())
	if now < from {
		return
	}
	if step := (d.stepped() - d.followed).Round(time.Millisecond); step.Abs() >= minDisplayStep {
		d.followed += step
		if step > 0 {
			d.forward.add(from, step)
		} else {
			d.backward.add(d.historyTime(from), step)
		}
	}
	d.nextCheckAt.Store(int64(now.Add(displayCheckInterval)))
}

// backdate applies the backward steps to earlier events too, for a clock that is known to have been ahead.
func (d *displayClock) backdate() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.backward.keepLast(1)
}

func (d *displayClock) historyTime(t locks.Time) locks.Time { return d.forward.apply(t) }

func (d *displayClock) historyToWall(t locks.Time) time.Time {
	return d.zero.Add(time.Duration(d.backward.apply(t)))
}

// inHistoryTime converts the times of e, so that a hold or wait across a sleep keeps its beginning.
func (d *displayClock) inHistoryTime(e locks.Ending) locks.Ending {
	granted := d.historyTime(e.At.Add(-e.Held))
	requested := d.historyTime(e.At.Add(-e.Held - e.Waited))
	e.At = d.historyTime(e.At)
	e.Held, e.Waited = e.At.Sub(granted), granted.Sub(requested)
	return e
}

// shifts is an offset that changes over time. The first entry applies to all earlier times too.
// It allows one writer and any number of readers.
type shifts struct{ list atomic.Pointer[[]shift] }

type shift struct {
	from   locks.Time
	offset time.Duration
}

func (s *shifts) apply(t locks.Time) locks.Time {
	list := s.list.Load()
	if list == nil {
		return t
	}
	next := sort.Search(len(*list), func(i int) bool { return (*list)[i].from > t })
	return t.Add((*list)[max(next-1, 0)].offset)
}

func (s *shifts) add(from locks.Time, step time.Duration) {
	list := []shift{{}}
	if old := s.list.Load(); old != nil {
		list = slices.Clone(*old)
	}
	list = append(list, shift{from, list[len(list)-1].offset + step})
	s.list.Store(&list)
	s.keepLast(maxShifts)
}

func (s *shifts) keepLast(n int) {
	if list := s.list.Load(); list != nil && len(*list) > n {
		s.list.Store(new((*list)[len(*list)-n:]))
	}
}
