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
// backward steps is wall time. So a hold includes the time for which the machine slept. The steps are
// not stored: after a restart, a record from before a sleep can be dated too late by its length.
type displayClock struct {
	// Immutable after construction.
	zero    time.Time
	stepped func() time.Duration

	forward, backward shifts
	nextCheckAt       atomic.Int64 // a locks.Time, later than all that were passed to follow
	confirmedAt       atomic.Int64 // a locks.Time: when a peer last confirmed a forward step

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

// confirm handles a step that a peer's clock did not make. A backward one applies to earlier events
// too, because this clock was ahead. A forward one applies to current holds and waits, because the
// ages that the peer reports for them already include it.
func (d *displayClock) confirm(now locks.Time, step time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if step < 0 {
		d.backward.keepLast(1)
	} else {
		d.confirmedAt.Store(int64(now.Add(displayCheckInterval))) // follow may have yet to see the step
	}
}

// hasSteppedForward reports whether history time differs from monotonic time.
func (d *displayClock) hasSteppedForward() bool { return d.forward.list.Load() != nil }

// historyTime converts the present, or the beginning of a current hold or wait.
func (d *displayClock) historyTime(t locks.Time) locks.Time {
	return t.Add(d.forward.at(max(t, locks.Time(d.confirmedAt.Load()))))
}

// newEventTime converts the time of an event that the node has just learned of. If that is before the
// last sleep, it was computed from the event's age on a peer that stayed awake.
func (d *displayClock) newEventTime(t locks.Time) locks.Time { return t.Add(d.forward.at(locks.Never)) }

func (d *displayClock) historyToWall(t locks.Time) time.Time {
	return d.zero.Add(time.Duration(d.backward.apply(t)))
}

// inHistoryTime converts the times of e, so that a hold or wait across a sleep keeps its beginning.
func (d *displayClock) inHistoryTime(e locks.Ending) locks.Ending {
	granted := d.historyTime(e.At.Add(-e.Held))
	requested := d.historyTime(e.At.Add(-e.Held - e.Waited))
	e.Held, e.Waited = d.historyTime(e.At).Sub(granted), granted.Sub(requested)
	e.At = d.newEventTime(e.At)
	return e
}

// shifts is an offset that changes over time. The first entry applies to all earlier times too.
// It allows one writer and any number of readers.
type shifts struct{ list atomic.Pointer[[]shift] }

type shift struct {
	from   locks.Time
	offset time.Duration
}

func (s *shifts) apply(t locks.Time) locks.Time { return t.Add(s.at(t)) }

func (s *shifts) at(t locks.Time) time.Duration {
	list := s.list.Load()
	if list == nil {
		return 0
	}
	next := sort.Search(len(*list), func(i int) bool { return (*list)[i].from > t })
	return (*list)[max(next-1, 0)].offset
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
