package hold

import "time"

// A renewal is a background extension or reattachment.

// minRenewalTimeout keeps tiny leases from causing a flood of extensions.
const minRenewalTimeout = 10 * time.Millisecond

// DueAt returns when the lease is to be extended, or else its Until.
func (l *Lease[T, C]) DueAt() T {
	if !l.AutoExtend {
		return l.Until()
	}
	return l.limit(l.until - T(l.Length()*2/3))
}

// CheckRenewal reports whether the caller must queue a renewal, and when to check again. It asks for
// no other until DeferRenewal is called.
func (l *Lease[T, C]) CheckRenewal(now T, detached bool) (queue bool, again T) {
	if due := l.DueAt(); now < due && !detached {
		return false, due
	}
	r := l.ensureRequests()
	switch {
	case r.queued:
		return false, l.LostAt()
	case now < r.nextTryAt:
		return false, min(r.nextTryAt, l.LostAt())
	}
	r.queued = true
	return true, l.LostAt()
}

// Renewal describes the request to send for a queued renewal.
type Renewal[T Instant, C comparable] struct {
	Extend  bool          // an extension is due, which also reattaches the lock
	Timeout time.Duration // it does not grow with each try, because late responses still count
	Silent  C             // the connection of the previous try, if that is unanswered
	SentAt  T             // of that try
	HurryAt T             // from then on, a try that waits in a backlog is repeated on a faster connection
}

// PlanRenewal describes the queued renewal. now must be before Until.
func (l *Lease[T, C]) PlanRenewal(now T) Renewal[T, C] {
	r := l.requests
	return Renewal[T, C]{
		Extend: now >= l.DueAt(), Timeout: max(l.Length()/6, minRenewalTimeout), Silent: r.pendingConn, SentAt: r.pendingSince,
		HurryAt: l.LostAt() - T(l.Length()/3),
	}
}

// DeferRenewal records that the renewal has left the queue, and allows no other before next. pending
// is the connection of a try that was sent at sentAt, or zero if none is in flight.
func (l *Lease[T, C]) DeferRenewal(next T, pending C, sentAt T) {
	l.requests.queued, l.requests.pendingSince = false, sentAt
	l.requests.nextTryAt, l.requests.pendingConn = next, pending
}

// RenewalEnded records the end of a try, and allows another from next on.
func (l *Lease[T, C]) RenewalEnded(next T) {
	var none C
	l.requests.nextTryAt, l.requests.pendingConn = next, none
}
