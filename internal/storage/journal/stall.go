package journal

import (
	"fmt"
	"time"

	"holdfast/internal/replica"
)

// stallChecks is how many times a blocked call is looked at within stallTimeout.
const stallChecks = 5

// stallWatch is the state of the timer that reports a blocked disk call. One timer serves many calls,
// because setting one for each would wake other threads. It is guarded by Log.mu.
type stallWatch struct {
	timer    *time.Timer   // nil unless it is set
	since    time.Time     // from when the call in flight counts as blocked; zero if there is none
	isIdle   bool          // that call writes only entries without events, such as the clock
	reported chan struct{} // nil unless that call is reported; closed once the Owner knows
}

// watchForStall times the disk call that follows, and reports a failure to the Owner if it exceeds
// stallTimeout. The returned function ends the watch, and withdraws that report if it was made.
func (w *writer) watchForStall() (end func()) { return w.watchCall(false) }

// watchWrite is watchForStall for a batch. If no reply waits for that, the time counts only from the
// next event, so that a quiet node keeps serving through a pause of its disk.
func (w *writer) watchWrite(f *outputFile, b *batch) (end func()) {
	return w.watchCall(f == w.currentFile && b.position == w.durable)
}

func (w *writer) watchCall(isIdle bool) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timing.startedAt = time.Now()
	w.stall.since, w.stall.isIdle = w.timing.startedAt, isIdle
	if w.stall.timer == nil {
		w.stall.timer = time.AfterFunc(w.cfg.stallTimeout/stallChecks, w.checkForStall)
	}
	return w.endWatch
}

func (w *writer) endWatch() {
	w.mu.Lock()
	w.timing.endCall()
	reported := w.stall.reported
	w.stall = stallWatch{timer: w.stall.timer}
	w.mu.Unlock()
	if reported != nil {
		<-reported
		w.owner.OnJournalError(w.failure)
	}
}

// checkForStall runs on the timer's goroutine.
func (w *writer) checkForStall() {
	reported := w.claimStall()
	if reported == nil {
		return
	}
	defer close(reported)
	err := fmt.Errorf("a write has been blocked for %v", w.cfg.stallTimeout)
	w.updateCounts(func(c *Counts) { c.Failures++ })
	w.logFailure(err)
	w.owner.OnJournalError(err)
}

// claimStall returns stallWatch.reported if the call in flight is overdue. Otherwise it sets the timer
// again, if there is a call.
func (w *writer) claimStall() chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.stall
	if s.since.IsZero() {
		s.timer = nil
		return nil
	}
	if s.isIdle && !w.currentBatch.goesBeyond(w.durable) {
		s.since = time.Now()
	}
	if left := w.cfg.stallTimeout - time.Since(s.since); left > 0 {
		s.timer.Reset(min(left, w.cfg.stallTimeout/stallChecks))
		return nil
	}
	s.timer, s.reported = nil, make(chan struct{})
	return s.reported
}

// reportDurable records the position that a stall is judged by, and tells the Owner.
func (w *writer) reportDurable(at replica.Position) {
	w.mu.Lock()
	w.durable = at
	w.mu.Unlock()
	w.owner.OnDurable(at)
}
