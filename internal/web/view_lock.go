package web

import (
	"fmt"
	"net/http"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

const (
	defaultListLimit = 100  // waiters or rows per response, by default
	maxListLimit     = 1000 // waiters or rows per response, at most
	maxListedHolders = node.MaxListedHolders
)

type lockInput struct {
	key     string
	waiters *int
	local   bool // read this node's state even if it is a standby
}

var lockSchema = params.Schema[lockInput]{
	params.Required("key", func(in *lockInput) *string { return &in.key }, params.Key),
	params.Optional("waiters", func(in *lockInput) **int { return &in.waiters }, params.Pointer(params.Int(0, maxListLimit))),
	params.Optional("local", func(in *lockInput) *bool { return &in.local }, params.Bool),
}

type lockBody struct {
	Key          string       `json:"key"`
	State        string       `json:"state"`
	Mode         *string      `json:"mode"` // null if there is no holder
	Slots        uint16       `json:"slots"`
	Used         int          `json:"slots_used"`
	Holders      []holderBody `json:"holders"`
	HoldersTotal int          `json:"holders_total"`
	Waiters      []waiterBody `json:"waiters"`
	WaitersTotal int          `json:"waiters_total"`

	Resources []resourceBody `json:"resources,omitempty"`
}

type resourceBody struct {
	Name             string    `json:"name"`
	State            string    `json:"state"`
	Reason           string    `json:"reason"`
	DisabledBy       string    `json:"disabled_by,omitempty"`
	DisabledIdentity string    `json:"disabled_identity,omitempty"`
	DisabledAt       time.Time `json:"disabled_at,omitzero"`
}

type holderBody struct {
	Owner   string        `json:"owner"`
	Remote  string        `json:"remote"`
	Token   *locks.Token  `json:"token"` // null without the operate scope
	Lease   reply.Seconds `json:"lease"`
	HeldFor reply.Seconds `json:"held_for"`
	Shared  bool          `json:"shared"`
	Value   *string       `json:"value"` // null if there is none
	reply.HeldSlots
	Slots uint16 `json:"slots"` // the holder's own limit

	ExtendedAgo *reply.Seconds `json:"extended_ago"` // null: no extension seen
	Connected   *bool          `json:"connected"`    // null: acquired over HTTP or at another node
	Finished    bool           `json:"finished"`
	Resource    string         `json:"resource,omitempty"`
}

type waiterBody struct {
	Position   int            `json:"position"`
	Owner      string         `json:"owner"`
	Remote     string         `json:"remote"`
	WaitingFor reply.Seconds  `json:"waiting_for"`
	Wait       *reply.Seconds `json:"wait"`   // time left; null: no timeout
	Ticket     *reply.Ticket  `json:"ticket"` // null if there is none, or without the operate scope
	Connected  bool           `json:"connected"`
	Slots      uint16         `json:"slots"` // the waiter's own limit
	Shared     bool           `json:"shared"`
	Weight     uint16         `json:"weight"`
	Resource   string         `json:"resource,omitempty"` // the pattern
}

func (s *Server) lockView(r *http.Request, in lockInput) *reply.Response {
	if c := callerOf(r); !c.CanRead(in.key) {
		return s.rejectForbidden(r, c, c.Refusal(auth.Read, in.key), in.key)
	}
	listed := defaultListLimit
	if in.waiters != nil {
		listed = *in.waiters
	}
	v, epoch, _ := s.node.View([]byte(in.key), maxListedHolders, listed)
	now := s.node.Now()
	isOperator, isStandby := callerOf(r).Has(auth.Operate), !s.activeNode().Here
	body := lockBody{
		Key: in.key, State: stateName(v.HoldersTotal > 0), Mode: reply.ModeName(v.Mode), Slots: v.Slots, Used: v.Used,
		Holders: make([]holderBody, len(v.Holders)), HoldersTotal: v.HoldersTotal,
		Waiters: make([]waiterBody, len(v.Waiters)), WaitersTotal: v.WaitersTotal,
	}
	body.Resources = mapSlice(v.Resources, func(r *locks.ResourceView) resourceBody {
		return resourceBody{r.Name, r.State.String(), r.Reason, r.DisabledBy, r.DisabledIdentity, r.DisabledAt}
	})
	for i := range v.Holders {
		body.Holders[i] = newHolderBody(&v.Holders[i], now, isOperator)
	}
	for i := range v.Waiters {
		body.Waiters[i] = newWaiterBody(&v.Waiters[i], now, isOperator)
		if isStandby { // it does not know, and the field cannot be null
			body.Waiters[i].Connected = true
		}
	}
	return s.confirmRead(r, in.local, epoch, reply.OK(body, fmt.Sprintf("%s: %d hold it, %d wait for it", body.State, v.HoldersTotal, v.WaitersTotal)))
}

func stateName(hasHolder bool) string {
	if hasHolder {
		return "held"
	}
	return "free"
}

// newHolderBody converts a holder for JSON. A fencing token is enough to release the lock, so it is
// included only if showToken is set. Waiters' tickets are treated likewise.
func newHolderBody(h *locks.HolderView, now locks.Time, showToken bool) holderBody {
	b := holderBody{
		Owner: h.Origin.Owner, Remote: h.Origin.Remote, Lease: reply.Seconds(h.Lease),
		HeldFor: reply.Seconds(now.Sub(h.Since)), Shared: h.Shared,
		Value: reply.NullIfZero(h.Origin.Value), HeldSlots: reply.NewHeldSlots(h.Slot, h.MoreSlots), Slots: h.Slots,
		Connected: connectedOrNull(h.Connection), Finished: h.Finished, Resource: h.Origin.Resource,
	}
	if h.Extended != locks.Never {
		b.ExtendedAgo = new(reply.Seconds(now.Sub(h.Extended)))
	}
	if showToken {
		b.Token = &h.Token
	}
	return b
}

func connectedOrNull(c locks.Connection) *bool {
	if c == locks.NoConnection {
		return nil
	}
	return new(c == locks.Connected)
}

func newWaiterBody(w *locks.WaiterView, now locks.Time, showTicket bool) waiterBody {
	b := waiterBody{
		Position: w.Position, Owner: w.Origin.Owner, Remote: w.Origin.Remote,
		WaitingFor: reply.Seconds(now.Sub(w.Since)), Connected: w.Connected, Slots: w.Slots, Shared: w.Shared, Weight: w.Weight, Resource: w.Origin.Resource,
	}
	if w.Wait != 0 {
		left := reply.Seconds(w.Wait)
		b.Wait = &left
	}
	if showTicket && !w.Ticket.IsZero() {
		t := reply.Ticket(w.Ticket)
		b.Ticket = &t
	}
	return b
}
