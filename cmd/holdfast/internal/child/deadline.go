package child

import (
	"sync"
	"syscall"
	"time"
)

// Deadline specifies when a command and its descendants are terminated. A zero time means never.
type Deadline struct {
	Term time.Time // SIGTERM, and SIGKILL after Command.KillAfter
	Kill time.Time // SIGKILL at the latest
}

// Passed reports whether a signal is due at now.
func (d Deadline) Passed(now time.Time) bool {
	first := earlier(d.Term, d.Kill)
	return !first.IsZero() && !now.Before(first)
}

// earlier returns the earlier of two times, treating a zero time as never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// watchdog enforces a deadline on a job. There is one per command, so that each signal is sent
// once. It runs in the guardian process if there is one.
type watchdog struct {
	// Immutable after newWatchdog.
	job
	killAfter      time.Duration
	overdueSignals chan syscall.Signal // buffered for both SIGTERM and SIGKILL

	mu         sync.Mutex // guards the fields below
	deadline   Deadline
	termSentAt time.Time // when SIGTERM was sent
	killSent   bool
	timer      *time.Timer
}

func newWatchdog(j job, c *Command, d Deadline) *watchdog {
	w := &watchdog{job: j, killAfter: c.KillAfter, overdueSignals: make(chan syscall.Signal, 2)}
	w.SetDeadline(d)
	return w
}

func (w *watchdog) Overdue() <-chan syscall.Signal { return w.overdueSignals }

func (w *watchdog) SetDeadline(d Deadline) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadline = d
	w.enforceLocked()
}

// onParentDeath starts to terminate the job with sig, because no process is left to extend the
// deadline.
func (w *watchdog) onParentDeath(sig syscall.Signal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch sig {
	case syscall.SIGTERM:
		w.deadline.Term = time.Now()
	case syscall.SIGKILL:
		w.deadline.Kill = time.Now()
	}
	w.enforceLocked()
}

func (w *watchdog) enforce() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.enforceLocked()
}

// enforceLocked sends the signals that are due, and sets the timer for the next one.
func (w *watchdog) enforceLocked() {
	if w.timer != nil {
		w.timer.Stop()
	}
	for !w.killSent && !isClosed(w.Gone()) {
		sig, at := w.nextSignalLocked()
		if at.IsZero() {
			return
		}
		if wait := time.Until(at); wait > 0 {
			w.timer = time.AfterFunc(wait, w.enforce)
			return
		}
		w.killSent = sig == syscall.SIGKILL
		if !w.killSent {
			w.termSentAt = time.Now()
		}
		w.overdueSignals <- sig // report first, so that the signal is queued before Gone is closed
		w.SignalAll(sig)
	}
}

// nextSignalLocked returns the next signal and its time, which is zero if there is none.
func (w *watchdog) nextSignalLocked() (syscall.Signal, time.Time) {
	switch {
	case !w.termSentAt.IsZero():
		return syscall.SIGKILL, earlier(w.termSentAt.Add(w.killAfter), w.deadline.Kill)
	case !w.deadline.Term.IsZero():
		return syscall.SIGTERM, earlier(w.deadline.Term, w.deadline.Kill)
	}
	return syscall.SIGKILL, w.deadline.Kill
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
