package supervise

import (
	"testing"
	"time"
)

// The enumeration has one notice of contention, but with --also-key each key sends its own.
func TestOnlyTheFirstContendedKeyCounts(t *testing.T) {
	w := newWorld(&Options{Platform: platforms["Linux"], Schedule: NewSchedule(lease, OnLostTerm, time.Second), OnContended: SIGTERM})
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
