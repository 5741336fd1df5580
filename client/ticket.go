package client

import (
	"crypto/rand"

	"holdfast/wire"
)

// newTicket draws a ticket from the system's generator. One that was drawn ahead would also be used by
// a copy of this process that resumes from a memory snapshot, and both copies would hold the key.
func newTicket() (t wire.Ticket) {
	rand.Read(t[:]) // never returns an error; it crashes the program instead
	return t
}

// nextAttempt returns the number for a repeated acquire, by which a node recognizes an earlier
// request that arrives late. A caller's ticket gets none, because other processes may use it.
func (c *Client) nextAttempt(userTicket bool) uint64 {
	if userTicket {
		return 0
	}
	return 1 + c.repeats.Add(1) // the first request counts as 1
}
