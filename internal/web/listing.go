package web

import (
	"fmt"
	"net/http"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/order"
)

type listInput struct {
	filter order.Filter
	sort   string
	order  string
	limit  *int
	cursor *cursor
	local  bool // ask this node, whether or not it is the active
}

var listSchema = schema[listInput]{
	take("prefix", func(in *listInput) *string { return &in.filter.Prefix }, parseFilter),
	take("contains", func(in *listInput) *string { return &in.filter.Contains }, parseFilter),
	take("state", func(in *listInput) *string { return &in.filter.State }, parseChoice("held", "free")),
	take("owner", func(in *listInput) **string { return &in.filter.Owner }, optional(parseLabel)),
	take("min_waiters", func(in *listInput) *int { return &in.filter.MinWaiters }, parseInt(0, 1<<31-1)),
	take("sort", func(in *listInput) *string { return &in.sort }, parseChoice(columnNames()...)),
	take("order", func(in *listInput) *string { return &in.order }, parseChoice("asc", "desc")),
	take("limit", func(in *listInput) **int { return &in.limit }, optional(parseInt(1, mostListed))),
	take("cursor", func(in *listInput) **cursor { return &in.cursor }, optional(parseCursor)),
	take("local", func(in *listInput) *bool { return &in.local }, parseBool),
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
	Key        string       `json:"key"`
	State      string       `json:"state"`
	Mode       *string      `json:"mode"`
	Slots      uint16       `json:"slots"`
	Holders    uint32       `json:"holders"`
	Owner      *string      `json:"owner"`
	Token      *locks.Token `json:"token"` // null too for those who may not see it
	HeldFor    *seconds     `json:"held_for"`
	Lease      *seconds     `json:"lease"`
	Waiters    uint32       `json:"waiters"`
	OldestWait *seconds     `json:"oldest_wait"` // null where nobody waits
}

func columnNames() []string {
	names := make([]string, len(order.Columns))
	for i, c := range order.Columns {
		names[i] = c.Name
	}
	return names
}

func (s *Server) listing(r *http.Request, in listInput) *answer {
	who := caller(r)
	open := who.Has(auth.Operate)
	q, refusal := queryOf(&in, open)
	if refusal != nil {
		return refusal
	}
	q.Sees = func(key []byte) bool { return who.May(auth.Read, key) }
	rows := s.node.Rows()
	if in.cursor != nil && q.Column.Timed && in.cursor.epoch != rows.Epoch {
		return badInput(&inputError{"cursor", "is from another reign, whose clock was another: begin at the first page"})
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
	return ok(body, fmt.Sprintf("%d keys", page.Total))
}

// queryOf reads sort, order, limit and cursor. Who may not see tokens can't have
// them in a cursor either.
func queryOf(in *listInput, open bool) (*order.Query, *answer) {
	q := &order.Query{Filter: in.filter, Column: &order.Columns[0], Desc: in.order == "desc", Size: defaultListed}
	if c := order.Named(in.sort); c != nil {
		q.Column = c
	}
	if q.Column.Name == "token" && !open {
		return nil, fail(codeNotAllowed, "sort: tokens are shown only to an identity with the scope operate")
	}
	if in.limit != nil {
		q.Size = *in.limit
	}
	if c := in.cursor; c != nil {
		if c.column != q.Column.Name || c.desc != q.Desc {
			return nil, badInput(&inputError{"cursor", "belongs to another sort or order"})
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
		held, lease := seconds(max(rows.At.Sub(order.Coarse(r.HeldSince)), 0)), seconds(max(order.Coarse(r.LeaseEnds).Sub(rows.At), 0))
		b.Owner, b.HeldFor, b.Lease = &r.Owner, &held, &lease
		if open {
			b.Token = &r.Token
		}
	}
	if r.Waiters > 0 {
		waited := seconds(max(rows.At.Sub(order.Coarse(r.OldestWait)), 0)) // it may have begun since
		b.OldestWait = &waited
	}
	return b
}
