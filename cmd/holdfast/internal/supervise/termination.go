package supervise

import (
	"fmt"
	"time"

	"holdfast/internal/base/explain"
)

// unkillableTimeout limits the wait, after the lock is lost, for processes that survive SIGKILL
// because they belong to another user or hang in the kernel.
const unkillableTimeout = 5 * time.Second

// termination is how far the deadline has come in ending a job, with SIGTERM and then SIGKILL.
type termination struct {
	cause    cause
	lostErr  error // why the first lock was lost; nil while all are held
	abortErr error // why a lock or its lease is ending the job; nil if none is
	killed   bool  // SIGKILL was sent
}

// cause is why run terminates a job whose locks are in order.
type cause uint8

const (
	noCause cause = iota
	byMaxHold
	byCrash // a signal such as SIGKILL or SIGABRT has killed the command
)

func (t *termination) hasBegun() bool { return t.cause != noCause || t.abortErr != nil }

// setDeadline tells the guardian when to signal the job. After a loss that is now, and SIGKILL still
// comes before the lease of any remaining lock expires.
func (s *step) setDeadline() {
	var d Deadline
	switch {
	case s.termination.lostErr == nil || s.OnLost == OnLostIgnore:
		d = s.Schedule.Deadline(s.leases.FirstToExpire().Until)
	case s.OnLost == OnLostKill:
		d.Kill = s.now
	default:
		if held := s.leases.held(); len(held) > 0 {
			d = s.Schedule.Deadline(held.FirstToExpire().Until)
		}
		d.Term = s.now
	}
	if s.termination.cause != noCause {
		d.Term = s.now
	}
	s.do(SetDeadline{d})
}

// onMaxHold starts to terminate the job. The lease is extended until the job has exited, and still
// sets the latest time for SIGKILL.
func (s *step) onMaxHold() {
	if s.termination.hasBegun() {
		return
	}
	s.termination.cause = byMaxHold
	s.warn("--max-hold %s has passed: %s", explain.ShortDuration(s.MaxHold), s.describeEnding(explain.ShortDuration(s.KillAfter)))
	s.setDeadline()
}

// onCrash terminates the workers that a killed command can no longer wait for. Under
// --release-on-exit, they would otherwise run beside the next holder.
func (s *step) onCrash() {
	if s.termination.hasBegun() {
		return
	}
	s.termination.cause = byCrash
	s.do(WarnOfLeftovers{"ending them (SIGTERM, SIGKILL after " + explain.ShortDuration(s.KillAfter) + "), because a signal has killed the command"})
	s.setDeadline()
}

// onLost applies the --on-lost policy at the first loss, unless the deadline is already terminating
// the command.
func (s *step) onLost(err error) {
	if s.termination.lostErr != nil {
		return
	}
	s.termination.lostErr = err
	s.awaitUnkillable()
	switch {
	case s.OnLost == OnLostIgnore:
		s.warn("%v: the command continues without it", err)
	case s.termination.abortErr != nil || s.Schedule.IsOverdue(s.now, s.leases.FirstToExpire().Until):
	default:
		s.abort(err, s.KillAfter)
		s.setDeadline()
	}
}

// onOverdue records that the lease is terminating the command, unless the signal has another cause.
func (s *step) onOverdue(sig Signal) {
	if sig == SIGKILL {
		s.termination.killed = true
		s.start(leftoverTimer, leftoverWarnDelay)
		s.awaitUnkillable()
	}
	first := s.leases.FirstToExpire()
	reason := fmt.Errorf("the lease of %q was not extended in time", first.Key)
	switch {
	case s.termination.abortErr != nil:
	case s.termination.cause != noCause:
		// The guardian's copy of the deadline can be slightly early, hence twice the margin.
		if margin := s.Schedule.KillAtRemaining; margin > 0 && first.Until.Sub(s.now) <= 2*margin {
			s.termination.abortErr = reason
			s.warn("%v: killing the command", reason)
		}
	default:
		s.abort(reason, s.Schedule.KillGrace())
	}
}

// abort records and prints why the command is being terminated.
func (s *step) abort(reason error, grace time.Duration) {
	s.termination.abortErr = reason
	if s.OnLost == OnLostKill {
		s.warn("%v: killing the command", reason)
	} else {
		s.warn("%v: %s", reason, s.describeEnding(grace.Truncate(time.Millisecond).String()))
	}
}

// describeEnding says what the deadline's SIGTERM does on this platform.
func (s *step) describeEnding(grace string) string {
	if !s.HasSignals {
		return "killing the command"
	}
	return "ending the command (SIGTERM, SIGKILL after " + grace + ")"
}

func (s *step) awaitUnkillable() {
	if s.termination.killed && s.termination.lostErr != nil {
		s.start(giveUpTimer, unkillableTimeout)
	}
}

// onUnkillable gives up on the processes that have survived SIGKILL, unless a lock still protects them.
func (s *step) onUnkillable() {
	if len(s.leases.held()) > 0 {
		s.awaitUnkillable()
		return
	}
	s.do(WarnOfLeftovers{"they could not be ended"})
	s.finish()
}
