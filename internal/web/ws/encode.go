package ws

import (
	"fmt"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

// response is the response to one request.
type response struct {
	ID     uint64 `json:"id,omitempty"`
	Status string `json:"status"`
	Code   string `json:"code,omitempty"` // of a problem
	Detail string `json:"detail,omitempty"`
	reply.Facts
	Lease  *reply.Seconds `json:"lease,omitempty"`
	Ticket reply.Ticket   `json:"ticket,omitzero"`
	Waited *reply.Seconds `json:"waited,omitempty"`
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

// encode returns the JSON of an item as of now.
func (c *socket) encode(i *item) []byte {
	if i.text != nil {
		return i.text
	}
	r := &i.result
	// Whole milliseconds, so that a new lease of 30 s is not reported as 29.999.
	lease := reply.Seconds(r.Lease - c.node.Now().Sub(i.at).Truncate(time.Millisecond))
	res := response{ID: r.Ref, Status: r.Code.String(), Facts: reply.Facts{Key: string(r.Key)}}
	switch r.Code {
	case locks.Moved:
		return reply.JSON(movedPush{"moved", c.client.Active()})
	case locks.Lost:
		return reply.JSON(lostPush{"lost", res.Key, r.Token, r.Reason.String()})
	case locks.ContendedPush:
		return reply.JSON(contendedPush{"contended", res.Key, r.Token, r.Waiters})
	case locks.Granted:
		res.Token, res.Lease, res.Ticket, res.Waited = r.Token, &lease, reply.Ticket(r.Ticket), new(reply.Seconds(r.Waited))
	case locks.Extended:
		res.Lease = &lease
	case locks.Released, locks.NotHolder:
	case locks.NotGranted, locks.Cancelled:
		res.Status, res.Facts = reply.NotGranted, c.refusal(r).Problem().Facts
	default:
		res = errorResponse(r.Ref, c.refusal(r))
	}
	return reply.JSON(res)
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
