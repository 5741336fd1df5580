package locks_test

import (
	"testing"
	"time"

	. "holdfast/internal/locks"
)

// A snapshot is taken in chunks, so it can show a grant together with its tombstone. The grant
// counts as released, and the attempt that got it must not come back as a waiter.
func TestMergeOfAReleasedGrantThatIsStillInTheSnapshot(t *testing.T) {
	h := newHarness(baseProfile().cfg, MaxVersion, &coverage{})
	key, ticket := []byte("k"), Ticket{1}
	for _, c := range []Command{
		{Op: OpAttach, Session: 1, Origin: testOrigins[0]},
		{Op: OpAcquire, Session: 1, Key: key, Ticket: ticket},
	} {
		if err := h.do(c); err != nil {
			t.Fatal(err)
		}
	}
	token := h.table.Stats().Highest
	if err := h.merge([]Event{
		{Kind: EventGrant, Key: key, Token: token, Slots: 1, Lease: time.Second, Origin: testOrigins[0]},
		{Kind: EventTombstone, Token: token},
		{Kind: EventOutcomes, Key: key, Token: token},
		{Kind: EventEnqueue, Key: key, Ticket: ticket, Slots: 1, Lease: ms, Origin: testOrigins[0]},
	}); err != nil {
		t.Fatal(err)
	}
	if s := h.table.Stats(); s.Keys != 0 {
		t.Fatalf("the key is not free: %+v", s)
	}
}
