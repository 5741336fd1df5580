package hold

import (
	"cmp"
	"time"
)

// Cleanup decides when an unwanted grant or an abandoned acquire is known to be gone. Each of its
// tries is a release, or a lookup of the acquire's ticket.
//
// A lookup says nothing about an acquire that is still unanswered: another node may become active
// and grant it. So the cleanup waits for the acquire too, and starts over if that ends undecided.
type Cleanup[T Instant] struct {
	OthersMayHold     bool // the ticket's grant may be another process's, so there must be no try
	AcquirePending    bool // the abandoned acquire is in flight
	EarlierUnanswered bool // a partitioned node may have granted an earlier request; only a lookup makes a merge end that

	cleared  bool // the latest try has left nothing
	sentAt   T    // of the latest try; 0 = none
	deadline T    // 0 until the first try is due
}

// Outcome is how a request has ended.
type Outcome uint8

// The outcomes of a request.
const (
	Decided   Outcome = iota // by the active node; the caller releases a grant
	Replaced                 // by another request with the ticket, which may still be queued
	Undecided                // dropped, redirected or refused
)

// Step is what a cleanup does next.
type Step uint8

// The steps of a cleanup.
const (
	Wait      Step = iota // for a response, or for the deadline
	Try                   // send a try
	Finish                // nothing is left to do, except to report the end of the acquire
	GiveUp                // like Finish, but a grant may remain
	StartOver             // begin a new Cleanup, even if this one has finished
)

// Due is called at the start, after a failed try and when a response is late.
func (c *Cleanup[T]) Due(now T, retryFor time.Duration) (step Step, deadline T) {
	c.deadline = cmp.Or(c.deadline, now+T(retryFor))
	needsTry := !c.cleared && !c.OthersMayHold
	switch {
	case needsTry && now < c.deadline:
		return Try, c.deadline
	case needsTry:
		return GiveUp, c.deadline
	case c.AcquirePending && now < c.deadline:
		return Wait, c.deadline
	}
	return Finish, c.deadline
}

// Sent records a try, before it is written.
func (c *Cleanup[T]) Sent(now T) { c.sentAt, c.cleared = now, false }

// ReleaseEnded records the outcome of a release.
func (c *Cleanup[T]) ReleaseEnded(outcome Outcome) Step {
	if outcome == Decided {
		return Finish
	}
	return Try
}

// LookupEnded records the outcome of the lookup that was sent at sent.
func (c *Cleanup[T]) LookupEnded(outcome Outcome, sent T) Step {
	switch {
	case outcome != Undecided && sent < c.sentAt: // the later one may yet find a grant
		return Wait
	case outcome != Decided:
		return Try
	}
	c.cleared = true
	if c.AcquirePending {
		return Wait
	}
	return Finish
}

// AcquireEnded records the outcome of the abandoned acquire.
func (c *Cleanup[T]) AcquireEnded(outcome Outcome) Step {
	c.AcquirePending = false
	switch {
	case c.OthersMayHold:
		return Finish
	case outcome == Undecided:
		return StartOver
	case c.cleared:
		return Finish
	case c.sentAt != 0:
		return Wait
	case outcome == Replaced || c.EarlierUnanswered:
		return StartOver
	}
	return Finish
}
