package ws

import (
	"fmt"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

// response is any response other than a reply.Result.
type response struct {
	ID     uint64 `json:"id,omitempty"`
	Status string `json:"status"`
	Code   string `json:"code,omitempty"` // of a problem
	Detail string `json:"detail,omitempty"`
	reply.Facts
}

type (
	heartbeatPush struct {
		Push string `json:"push"`
	}
	positionPush struct {
		Push     string `json:"push"`
		ID       uint64 `json:"id"`
		Position uint32 `json:"position"`
	}
	lostPush struct {
		Push   string      `json:"push"`
		Key    string      `json:"key"`
		Token  locks.Token `json:"token"`
		Reason string      `json:"reason"`
	}
	contendedPush struct {
		Push    string      `json:"push"`
		Key     string      `json:"key"`
		Token   locks.Token `json:"token"`
		Waiters uint32      `json:"waiters"`
	}
	movedPush struct {
		Push   string   `json:"push"`
		Active *Address `json:"active"` // null: none is known
	}
)

// encode appends the JSON of an item as of now.
func (c *socket) encode(b []byte, i *item, now locks.Time) []byte {
	if i.text != nil {
		return append(b, i.text...)
	}
	var body any
	switch r := &i.result; r.Code {
	case locks.Granted, locks.Extended, locks.Released, locks.NotHolder:
		// Whole milliseconds, so that a new lease of 30 s is not reported as 29.999.
		lease := r.Lease - now.Sub(i.at).Truncate(time.Millisecond)
		result := reply.Result{ID: r.Ref, Status: r.Code.String(), Key: string(r.Key), Token: r.Token, Lease: lease, Ticket: r.Ticket, Waited: r.Waited, Grace: &c.srv.grace}
		return result.Append(b)
	case locks.NotGranted, locks.Cancelled:
		body = response{ID: r.Ref, Status: reply.NotGranted, Facts: c.refusal(r).Problem().Facts}
	case locks.Moved:
		body = movedPush{"moved", c.client.Active()}
	case locks.Lost:
		body = lostPush{"lost", string(r.Key), r.Token, r.Reason.String()}
	case locks.ContendedPush:
		body = contendedPush{"contended", string(r.Key), r.Token, r.Waiters}
	default:
		body = errorResponse(r.Ref, c.refusal(r))
	}
	return append(b, reply.JSON(body)...)
}

func (c *socket) refusal(r *locks.Reply) *reply.Response {
	return reply.Refusal(r, string(r.Key), c.who.Load(), c.srv.maxLease)
}

func errorResponse(id uint64, refusal *reply.Response) response {
	p := refusal.Problem()
	return response{ID: id, Status: "error", Code: p.Code, Detail: p.Detail, Facts: p.Facts}
}

func cancelResponse(id uint64, r *locks.Reply) response {
	if r.Code == locks.CancelDone {
		return response{ID: id, Status: "cancelled"}
	}
	return errorResponse(id, reply.Fail(reply.NoSuchTicket, fmt.Sprintf("no acquire with id %d is waiting on this connection", r.Ref)))
}
