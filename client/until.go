package client

import (
	"math"
	"slices"
	"time"

	"holdfast/wire"
)

// This file computes Until.
//
// An at-least extension never shortens the lease, so it does no harm whenever it arrives.
// A plain one (a deliberate shortening, or any extension sent to an older node) replaces
// the lease, and one that is unanswered may arrive after any later request. Therefore:
//
//   - Sending a plain extension caps Until at its lease from now.
//   - A response raises Until to the sending of its request plus its limit: the shortest of
//     its own lease and those of all plain extensions unanswered at any time since.
//   - A request whose connection dropped, or that is in doubt, stays unanswered for ever.

// extensions are the unanswered extensions of one lock.
type extensions struct {
	inFlight []*extension
	dropped  time.Duration // the shortest plain one that will never be answered
}

// extensionSent must be called before x is sent.
func (l *Lock) extensionSent(x *extension, now instant) {
	w := &l.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.unanswered == nil {
		l.unanswered = &extensions{dropped: math.MaxInt64}
	}
	u := l.unanswered
	x.limit = min(x.lease, u.dropped)
	for _, other := range u.inFlight {
		if other.plain {
			x.limit = min(x.limit, other.lease)
		}
		if x.plain {
			other.limit = min(other.limit, x.lease)
		}
	}
	u.inFlight = append(u.inFlight, x)
	if until := now.add(x.lease); x.plain && int64(until) < l.until.Load() {
		l.setUntilLocked(until, x.lease)
	}
}

// extensionEnded takes the result of x, which was sent at sent.
func (l *Lock) extensionEnded(x *extension, res *result, sent instant) {
	w := &l.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	u := l.unanswered
	u.inFlight = slices.DeleteFunc(u.inFlight, func(other *extension) bool { return other == x })
	switch {
	case res.status == wire.StatusExtended:
		// A response that adds nothing sets the pace of automatic extension only if the
		// next one would be like it.
		lease := min(x.limit, milli(res.leaseMS))
		if until := instant(l.until.Load()); sent.add(lease) > until || x.leaseMS == l.leaseMS {
			l.setUntilLocked(max(sent.add(lease), until), lease)
		}
	case x.plain && res.outcomeUnknown():
		u.dropped = min(u.dropped, x.lease)
	}
}

// setUntilLocked moves Until and the lock's alarm, unless the lock has ended.
func (l *Lock) setUntilLocked(until instant, lease time.Duration) {
	if l.ended.Load() != nil {
		return
	}
	l.setUntil(until, lease)
	if w := &l.c.scheduler; w.setLocked(&l.alarm, l.nextAlarm()) {
		w.rouse()
	}
}

// setUntil sets Until to the end of a lease. The caller holds scheduler.mu, or is the
// only one who knows the lock.
func (l *Lock) setUntil(until instant, lease time.Duration) {
	if l.maxTill != 0 {
		until = min(until, l.maxTill)
	}
	l.until.Store(int64(until))
	l.grantedMS = uint32(lease / time.Millisecond)
}
