package child

import (
	"sync"
	"syscall"
	"time"
)

// Deadline says when a command and its descendants are ended. A zero time means never.
type Deadline struct {
	Term time.Time // SIGTERM, and SIGKILL after Command.KillAfter
	Kill time.Time // SIGKILL at the latest, but see Command.FullKillAfter
}

// Passed reports whether a signal is due at now.
func (d Deadline) Passed(now time.Time) bool {
	first := earlier(d.Term, d.Kill)
	return !first.IsZero() && !now.Before(first)
}

// earlier takes a zero time for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// watchdog adds a deadline to a job. There is one per command, in the guardian if
// there is one, so that each signal is sent once.
type watchdog struct {
	// Static after watch.
	job
	killAfter time.Duration
	overdue   chan syscall.Signal // has room for both signals

	mu            sync.Mutex // guards what follows
	deadline      Deadline
	fullKillAfter bool
	terminated    time.Time // when SIGTERM was sent
	killed        bool
	timer         *time.Timer
}

func watch(j job, c *Command, d Deadline) *watchdog {
	w := &watchdog{job: j, killAfter: c.KillAfter, fullKillAfter: c.FullKillAfter, overdue: make(chan syscall.Signal, 2)}
	w.SetDeadline(d)
	return w
}

func (w *watchdog) Overdue() <-chan syscall.Signal { return w.overdue }

func (w *watchdog) SetDeadline(d Deadline) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadline = d
	w.advanceLocked()
}

// abandon begins to end the job with sig, because nobody is left to move the deadline.
func (w *watchdog) abandon(sig syscall.Signal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch sig {
	case syscall.SIGTERM:
		w.deadline.Term, w.fullKillAfter = time.Now(), false
	case syscall.SIGKILL:
		w.deadline.Kill = time.Now()
	}
	w.advanceLocked()
}

func (w *watchdog) advance() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanceLocked()
}

// advanceLocked sends the signals that are due, and sets the timer for the next.
func (w *watchdog) advanceLocked() {
	if w.timer != nil {
		w.timer.Stop()
	}
	for !w.killed && !isClosed(w.Gone()) {
		sig, at := w.nextLocked()
		if at.IsZero() {
			return
		}
		if wait := time.Until(at); wait > 0 {
			w.timer = time.AfterFunc(wait, w.advance)
			return
		}
		if w.killed = sig == syscall.SIGKILL; !w.killed {
			w.terminated = time.Now()
		}
		w.overdue <- sig // first, so that it is there when the job has ended
		w.End(sig)
	}
}

// nextLocked returns the next signal and its time, which is zero if there is none.
func (w *watchdog) nextLocked() (syscall.Signal, time.Time) {
	switch {
	case !w.terminated.IsZero() && w.fullKillAfter:
		return syscall.SIGKILL, w.terminated.Add(w.killAfter)
	case !w.terminated.IsZero():
		return syscall.SIGKILL, earlier(w.terminated.Add(w.killAfter), w.deadline.Kill)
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
