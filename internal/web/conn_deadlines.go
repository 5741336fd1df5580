package web

import (
	"net/http"
	"time"

	"holdfast/internal/locks"
)

// If a wait ends between two requests with one ticket, the table forgets the ticket, and the second
// request would start the full wait again. Server.waitDeadlines therefore keeps the deadline until
// the client has been sent the final result, or has stayed away for the grace period.

// hasSharedDeadline reports whether the wait has a deadline that a later request could inherit.
func (a *attempt) hasSharedDeadline() bool {
	return !a.deadline.IsZero() && (a.isResumable() || a.ticketPublished)
}

func (a *attempt) rememberDeadline(ttl time.Duration) {
	if a.hasSharedDeadline() {
		a.deadlineEntry = a.server.waitDeadlines.store(a.ticketID(), a.deadline, ttl)
	}
}

// updateDeadline keeps or forgets the deadline at the end of a request. Call it before responding,
// so that the client's next request sees the effect.
func (a *attempt) updateDeadline(r *http.Request) {
	switch code := a.result.Code; {
	case !a.hasSharedDeadline():
	case code == locks.Cancelled: // a repeat may have replaced this request, and stored its own entry
		a.server.waitDeadlines.evict(a.ticketID(), a.deadlineEntry)
	case code == 0, code == locks.Moved, code == locks.LimitRequests, a.clientDisconnected(r): // the client will repeat
		a.rememberDeadline(a.server.reattachGrace)
	default:
		a.server.waitDeadlines.delete(a.ticketID())
	}
}
