package web

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// A ticket that was released is refused for releasedTicketTTL, in case the release has overtaken
// its acquire. A node remembers at most maxReleasedTickets, about 16 MB.
const (
	releasedTicketTTL  = time.Minute
	maxReleasedTickets = 1 << 16
)

func (s *Server) handleRelease(r *http.Request, in params.Lock) *reply.Response {
	switch {
	case in.HasToken && !in.Ticket.IsZero():
		return reply.Invalid("ticket", "cannot be combined with token: send one of them")
	case in.HasToken:
		return s.releaseToken(r, in.Key, in.Token)
	case in.Ticket.IsZero():
		return reply.Invalid("token", "is missing: send the token of the grant, or the ticket of the acquire")
	}
	s.releasedTickets.store(newTicketID(callerOf(r).Name(), in.Key, in.Ticket), struct{}{}, releasedTicketTTL)
	return s.releaseTicket(r, in.Key, in.Ticket)
}

func (s *Server) releaseToken(r *http.Request, key string, token locks.Token) *reply.Response {
	_, errResp := s.runForRequest(r, key, locks.Command{Op: locks.OpRelease, Key: []byte(key), Token: token})
	return cmp.Or(errResp, reply.OK(&reply.Result{Status: "released", Key: key}, "released"))
}

// releaseTicket cancels the ticket's waiter or releases its grant. The cancel checks the identity
// and finds the token. The two steps need not be atomic: the token names that one grant, and after
// a failover between them the client repeats both.
func (s *Server) releaseTicket(r *http.Request, key string, ticket locks.Ticket) *reply.Response {
	result, errResp := s.runForRequest(r, key, locks.Command{Op: locks.OpCancelTicket, Key: []byte(key), Ticket: ticket, ThenRelease: true})
	switch result.Code {
	case locks.AlreadyGranted:
		return s.releaseToken(r, key, result.Token)
	case locks.NoSuchTicket:
		return reply.FailWith(reply.NotHolder, fmt.Sprintf("this ticket neither waits for %q nor holds it", key), reply.Extensions{Key: key})
	}
	return cmp.Or(errResp, reply.OK(&reply.Result{Status: "cancelled", Key: key}, "cancelled"))
}

// isTicketReleased reports whether the client has recently released the attempt's ticket.
func (a *attempt) isTicketReleased() bool {
	if !a.isResumable() {
		return false
	}
	_, released := a.server.releasedTickets.load(a.ticketID())
	return released
}

func ticketReleasedResponse(key string) *reply.Response {
	return reply.FailWith(reply.NotGranted, fmt.Sprintf("this ticket for %q has been released: use a new ticket for each acquire", key),
		reply.Extensions{Key: key, Reason: "cancelled"})
}
