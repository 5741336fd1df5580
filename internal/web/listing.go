package web

import (
	"fmt"
	"net/http"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/order"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

type listInput struct {
	filter order.Filter
	sort   string
	order  string
	limit  *int
	cursor *cursor
	local  bool // ask this node, whether or not it is the active
}

var listSchema = params.Schema[listInput]{
	params.Optional("prefix", func(in *listInput) *string { return &in.filter.Prefix }, params.Filter),
	params.Optional("contains", func(in *listInput) *string { return &in.filter.Contains }, params.Filter),
	params.Optional("state", func(in *listInput) *string { return &in.filter.State }, params.Choice("held", "free")),
	params.Optional("owner", func(in *listInput) **string { return &in.filter.Owner }, params.Pointer(params.Label)),
	params.Optional("min_waiters", func(in *listInput) *int { return &in.filter.MinWaiters }, params.Int(0, 1<<31-1)),
	params.Optional("sort", func(in *listInput) *string { return &in.sort }, params.Choice(columnNames()...)),
	params.Optional("order", func(in *listInput) *string { return &in.order }, params.Choice("asc", "desc")),
	params.Optional("limit", func(in *listInput) **int { return &in.limit }, params.Pointer(params.Int(1, mostListed))),
	params.Optional("cursor", func(in *listInput) **cursor { return &in.cursor }, params.Pointer(parseCursor)),
	params.Optional("local", func(in *listInput) *bool { return &in.local }, params.Bool),
}

type listBody struct {
	Items      []itemBody `json:"items"`
	Total      int        `json:"total"`
	NextCursor *string    `json:"next_cursor"` // null on the last page
	AsOf       position   `json:"as_of"`
}

// position says of which state of the node an answer speaks.
type position struct {
	Epoch locks.Token `json:"epoch"`
	Seq   uint64      `json:"seq"`
}

// itemBody is one key of a listing. Where several hold it, owner, token, held_for
// and lease are those of the one with the lowest token; null where nobody does.
type itemBody struct {
	Key        string         `json:"key"`
	State      string         `json:"state"`
	Mode       *string        `json:"mode"`
	Slots      uint16         `json:"slots"`
	Holders    uint32         `json:"holders"`
	Owner      *string        `json:"owner"`
	Token      *locks.Token   `json:"token"` // null too for those who may not see it
	HeldFor    *reply.Seconds `json:"held_for"`
	Lease      *reply.Seconds `json:"lease"`
	Waiters    uint32         `json:"waiters"`
	OldestWait *reply.Seconds `json:"oldest_wait"` // null where nobody waits
}

func columnNames() []string {
	names := make([]string, len(order.Columns))
	for i, c := range order.Columns {
		names[i] = c.Name
	}
	return names
}

func (s *Server) listing(r *http.Request, in listInput) *reply.Response {
	who := caller(r)
	open := who.Has(auth.Operate)
	if in.sort == "token" && !open { // the cursor would reveal fencing tokens
		return s.notAllowed(r, who, "sort: sorting by token requires the operate scope", "")
	}
	q, refusal := queryOf(&in)
	if refusal != nil {
		return refusal
	}
	q.Sees = func(key []byte) bool { return who.May(auth.Read, key) }
	rows := s.node.Rows()
	if in.cursor != nil && q.Column.Timed && in.cursor.epoch != rows.Epoch {
		return reply.Invalid("cursor", "is from an earlier epoch: start again at the first page")
	}
	page := q.Run(rows.Each)
	body := listBody{Items: make([]itemBody, len(page.Rows)), Total: page.Total, AsOf: position{rows.Epoch, rows.Seq}}
	for i := range page.Rows {
		body.Items[i] = itemOf(&page.Rows[i], rows, open)
	}
	if page.More() && len(page.Rows) > 0 {
		next := cursorAfter(q, &page.Rows[len(page.Rows)-1], rows.Epoch).String()
		body.NextCursor = &next
	}
	return s.confirmed(r, in.local, rows.Epoch, reply.OK(body, fmt.Sprintf("%d keys", page.Total)))
}

// queryOf reads sort, order, limit and cursor.
func queryOf(in *listInput) (*order.Query, *reply.Response) {
	q := &order.Query{Filter: in.filter, Column: &order.Columns[0], Desc: in.order == "desc", Size: defaultListed}
	if c := order.Named(in.sort); c != nil {
		q.Column = c
	}
	if in.limit != nil {
		q.Size = *in.limit
	}
	if c := in.cursor; c != nil {
		if c.column != q.Column.Name || c.desc != q.Desc {
			return nil, reply.Invalid("cursor", "belongs to another sort or order")
		}
		q.From = &c.Place
	}
	return q, nil
}

// cursorAfter names the place of a row, for the page after it.
func cursorAfter(q *order.Query, r *locks.Row, epoch locks.Token) cursor {
	return cursor{column: q.Column.Name, desc: q.Desc, epoch: epoch, Place: q.Column.Place(r)}
}

func itemOf(r *locks.Row, rows *node.Rows, open bool) itemBody {
	b := itemBody{
		Key: r.Key, State: stateOf(r.Mode), Mode: modeOf(r.Mode), Slots: r.Slots, Holders: r.Holders, Waiters: r.Waiters,
	}
	if r.Holders > 0 {
		held, lease := reply.Seconds(max(rows.At.Sub(order.Coarse(r.HeldSince)), 0)), reply.Seconds(max(order.Coarse(r.LeaseEnds).Sub(rows.At), 0))
		b.Owner, b.HeldFor, b.Lease = &r.Owner, &held, &lease
		if open {
			b.Token = &r.Token
		}
	}
	if r.Waiters > 0 {
		waited := reply.Seconds(max(rows.At.Sub(order.Coarse(r.OldestWait)), 0)) // it may have begun since
		b.OldestWait = &waited
	}
	return b
}
