package supervise

import (
	"slices"
	"testing"
	"time"
)

// The enumeration has one notice of contention, but with --also-key each key sends its own.
func TestOnlyTheFirstContendedKeyCounts(t *testing.T) {
	w := newWorld(&Options{Platform: platforms["Unix"], Schedule: NewSchedule(lease, OnLostTerm, time.Second), OnContended: SIGTERM})
	w.step(Contended{"a"})
	w.advance()
	w.step(Tick{})
	if w.received[command] != 1<<SIGTERM {
		t.Fatalf("the command has got the signals %b; want SIGTERM", w.received[command])
	}
	w.step(Contended{"b"})
	if at := w.job.NextTick(); !at.IsZero() {
		t.Errorf("another signal is planned at %v", sinceEpoch(at))
	}
}

// Windows has no signal with which a user could end the processes that keep the lock.
func TestCtrlCEndsLeftoversWithoutSignals(t *testing.T) {
	for name, platform := range platforms {
		for _, interruptAfter := range []int{0, 1, 2} { // steps of: the exit, the end of settling
			job, now := NewJob(&Options{Platform: platform, KillAfter: time.Minute}, epoch), epoch
			events := slices.Insert([]Event{Exited{}, Tick{}}, interruptAfter, Event(Signalled{Signal: SIGINT, FromTerminal: true}))
			var actions []Action
			for _, e := range append(events, Tick{}, Tick{}) {
				if e == (Tick{}) && !job.NextTick().IsZero() {
					now = job.NextTick()
				}
				actions = append(actions, job.Step(now, nil, e)...)
			}
			if killed := slices.Contains(actions, Action(SignalAll{SIGTERM})); killed == platform.HasSignals {
				t.Errorf("%s, Ctrl-C after %d steps: %v", name, interruptAfter, actions)
			}
		}
	}
}
