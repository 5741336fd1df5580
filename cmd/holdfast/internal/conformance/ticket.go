package conformance

import (
	"encoding/hex"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// Acquires with a ticket that the caller chose, an option that a client need not have.

var callersTicket = wire.Ticket{0xca, 0x11, 0xe7, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}

// acquireWithTicket begins an acquire with callersTicket and waits for its request. If the
// driver refuses or ignores the ticket, the rule does not apply and the script ends.
func (b *bench) acquireWithTicket(key string, with ...func(c *lines.Command)) (id int, r *request) {
	id = b.acquire(key, append(with, func(c *lines.Command) { c.Ticket = hex.EncodeToString(callersTicket[:]) })...)
	b.until("an acquire of "+key, soon, func() bool {
		if a := b.answer(id); a != nil && a.Error == lines.ErrUnsupported {
			panic(inapplicable("the client does not support ticket"))
		}
		r = b.take(of(wire.OpAcquire, key))
		return r != nil
	})
	if r.Ticket != callersTicket {
		panic(inapplicable("the driver ignores ticket"))
	}
	return id, r
}

// lockWithTicket is acquireWithTicket, granted at once.
func (b *bench) lockWithTicket(key string, d time.Duration, with ...func(c *lines.Command)) (id int, token uint64, r *request) {
	id, r = b.acquireWithTicket(key, append(with, lease(d))...)
	token = b.grant(r, d)
	b.granted(id, token)
	return id, token, r
}
