package supervise

import (
	"slices"
	"time"
)

// Deadline specifies when the guardian terminates a job, as child.Deadline does. A zero time means never.
type Deadline struct{ Term, Kill time.Time }

// Schedule defines when run extends the lease and when it signals the command. Each threshold
// is an amount of remaining lease; 0 means never.
type Schedule struct {
	Lease             time.Duration
	ExtendAtRemaining time.Duration
	TermAtRemaining   time.Duration // send SIGTERM when this much is left
	KillAtRemaining   time.Duration // send SIGKILL when this much is left, if not sooner
}

// NewSchedule returns a schedule that terminates the command before the lease can expire.
// Termination takes at most a third of the lease, and extensions are a sixth apart. That leaves
// half of the lease for an outage and the reconnection after it.
//
// SIGKILL is due 1 s before the lease ends, or a twentieth of a lease below 20 s. SIGTERM is due
// killAfter before that. The table of outages in docs/reference/run.md follows from these times, with
// 5 s allowed to reconnect.
func NewSchedule(lease time.Duration, policy LostPolicy, killAfter time.Duration) Schedule {
	s := Schedule{Lease: lease, ExtendAtRemaining: lease - lease/6}
	margin := min(time.Second, lease/20) // for SIGKILL to take effect
	switch policy {
	case OnLostTerm:
		s.TermAtRemaining, s.KillAtRemaining = margin+min(killAfter, lease/3-margin), margin
	case OnLostKill:
		s.KillAtRemaining = margin
	}
	return s
}

// LeaseFor returns the shortest lease, in whole seconds, whose KillGrace is all of killAfter.
// That must be at most a few years.
func LeaseFor(killAfter time.Duration) time.Duration {
	lease := (3 * killAfter).Truncate(time.Second)
	for NewSchedule(lease, OnLostTerm, killAfter).KillGrace() < killAfter {
		lease += time.Second
	}
	return lease
}

// KillGrace returns the time between SIGTERM and SIGKILL that fits into the lease.
func (s Schedule) KillGrace() time.Duration { return s.TermAtRemaining - s.KillAtRemaining }

// Deadline returns when to signal the command if the lease expires at until.
func (s Schedule) Deadline(until time.Time) (d Deadline) {
	if s.TermAtRemaining > 0 {
		d.Term = until.Add(-s.TermAtRemaining)
	}
	if s.KillAtRemaining > 0 {
		d.Kill = until.Add(-s.KillAtRemaining)
	}
	return d
}

// IsOverdue reports whether a signal is due at now if the lease expires at until.
func (s Schedule) IsOverdue(now, until time.Time) bool {
	first := max(s.TermAtRemaining, s.KillAtRemaining)
	return first > 0 && until.Sub(now) <= first
}

// Lease is the state of one lock.
type Lease struct {
	Key   string
	Until time.Time
	Held  bool
}

// Leases are those of all of run's locks, including the lost ones.
type Leases []Lease

func (ls Leases) held() Leases {
	return slices.DeleteFunc(slices.Clone(ls), func(l Lease) bool { return !l.Held })
}

// FirstToExpire returns the lease that ends first. ls must not be empty.
func (ls Leases) FirstToExpire() Lease {
	return slices.MinFunc(ls, func(a, b Lease) int { return a.Until.Compare(b.Until) })
}
