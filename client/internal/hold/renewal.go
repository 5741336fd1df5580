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
type Renewal[C comparable] struct {
	Extend  bool          // an extension is due, which also reattaches the lock
	Timeout time.Duration // it does not grow with each try, because late responses still count
	Silent  C             // the connection of the previous try, if that is unanswered
}

// PlanRenewal describes the queued renewal. now must be before Until.
func (l *Lease[T, C]) PlanRenewal(now T) Renewal[C] {
	return Renewal[C]{Extend: now >= l.DueAt(), Timeout: max(l.Length()/6, minRenewalTimeout), Silent: l.requests.pendingConn}
}

// DeferRenewal records that the renewal has left the queue, and allows no other before next. pending
// is its connection, or zero if it was not sent.
func (l *Lease[T, C]) DeferRenewal(next T, pending C) {
	l.requests.queued = false
	l.requests.nextTryAt, l.requests.pendingConn = next, pending
}

// RenewalEnded records the end of a try, and allows another from next on.
func (l *Lease[T, C]) RenewalEnded(next T) {
	var none C
	l.requests.nextTryAt, l.requests.pendingConn = next, none
}
