package client

import (
	"testing"
	"testing/cryptotest"

	"holdfast/wire"
)

// Two copies of a process share their memory, but not what the system's generator yields afterwards.
// So a ticket must depend on that alone.
func TestTicketsAreDrawnWhenNeeded(t *testing.T) {
	draw := func(before, after uint64) (tickets []wire.Ticket) {
		inBubble(t, 1, func(h *harness) {
			cryptotest.SetGlobalRandom(h.T, before)
			h.dial()
			h.acquire("before")
			cryptotest.SetGlobalRandom(h.T, after)
			h.acquire("single")
			if _, err := h.client.TryAcquireEach(h.Context(), []string{"a", "b"}); err != nil {
				h.Fatal(err)
			}
			for _, r := range h.nodes[0].Requests(wire.OpAcquire)[1:] {
				tickets = append(tickets, r.Ticket)
			}
		})
		return tickets
	}
	seen := map[wire.Ticket]bool{}
	for _, ticket := range append(draw(1, 2), draw(1, 3)...) {
		seen[ticket] = true
	}
	if len(seen) != 6 {
		t.Errorf("two copies drew %d different tickets, want 6", len(seen))
	}
}
