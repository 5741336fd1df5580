package locks

import (
	"testing"
	"time"
)

// A Bound grant that has been used on more than maxFallbacks connections must not end while any of
// them is open.
func TestBoundGrantWithTooManyConnectionsLastsForItsLease(t *testing.T) {
	table, key := New(DefaultConfig()), []byte("jobs")
	var fx Effects
	table.Activate(0, 0, &fx)
	const last = maxFallbacks + 5
	for s := Session(1); s <= last; s++ {
		table.Do(1, &Command{Op: OpAttach, Session: s, Origin: &Origin{}}, &fx)
		table.Do(1, &Command{Op: OpAcquire, Session: s, Key: key, Flags: Bound, Ticket: Ticket{1}, Lease: time.Minute}, &fx)
	}
	for _, sessions := range table.fallbackSessions {
		if len(sessions) > maxFallbacks {
			t.Fatalf("%d fallbacks, want at most %d", len(sessions), maxFallbacks)
		}
	}
	for s := Session(last); s >= 1; s-- {
		if s != last-1 { // stays open, but is not recorded as a fallback
			table.Do(1, &Command{Op: OpDetach, Session: s}, &fx)
		}
	}
	table.Advance(Time(time.Minute), 0, &fx)
	if table.Stats().Held != 1 {
		t.Fatal("the grant ended while one of its connections was open")
	}
	table.Advance(Time(time.Minute)+1, 0, &fx)
	if table.Stats().Held != 0 || len(table.fallbackSessions) != 0 {
		t.Fatalf("after the lease: %d grants and %d lists of fallbacks", table.Stats().Held, len(table.fallbackSessions))
	}
}
