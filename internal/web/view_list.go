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
	local  bool // read this node's state even if it is a standby
}

var listSchema = params.Schema[listInput]{
	params.Optional("prefix", func(in *listInput) *string { return &in.filter.Prefix }, params.Filter),
	params.Optional("contains", func(in *listInput) *string { return &in.filter.Contains }, params.Filter),
	params.Optional("state", func(in *listInput) *string { return &in.filter.State }, params.Choice("held", "free")),
	params.Optional("owner", func(in *listInput) **string { return &in.filter.Owner }, params.Pointer(params.Label)),
	params.Optional("min_waiters", func(in *listInput) *int { return &in.filter.MinWaiters }, params.Int(0, 1<<31-1)),
	params.Optional("sort", func(in *listInput) *string { return &in.sort }, params.Choice(columnNames()...)),
	params.Optional("order", func(in *listInput) *string { return &in.order }, params.Choice("asc", "desc")),
	params.Optional("limit", func(in *listInput) **int { return &in.limit }, params.Pointer(params.Int(1, maxListLimit))),
	params.Optional("cursor", func(in *listInput) **cursor { return &in.cursor }, params.Pointer(parseCursor)),
	params.Optional("local", func(in *listInput) *bool { return &in.local }, params.Bool),
}

type listBody struct {
	Items      []listItemBody `json:"items"`
	Total      int            `json:"total"`
	NextCursor *string        `json:"next_cursor"` // null on the last page
	AsOf       positionBody   `json:"as_of"`
}

// positionBody is the replication position that a response reflects.
type positionBody struct {
	Epoch locks.Token `json:"epoch"`
	Seq   uint64      `json:"seq"`
}

// listItemBody is one key in a listing. owner, token, held_for and lease describe the holder with
// the lowest token, and are null if the key has no holder.
type listItemBody struct {
	Key        string         `json:"key"`
	State      string         `json:"state"`
	Mode       *string        `json:"mode"`
	Slots      uint16         `json:"slots"`
	Used       uint16         `json:"slots_used"`
	Holders    uint32         `json:"holders"`
	Owner      *string        `json:"owner"`
	Token      *locks.Token   `json:"token"` // also null without the operate scope
	HeldFor    *reply.Seconds `json:"held_for"`
	Lease      *reply.Seconds `json:"lease"`
	Waiters    uint32         `json:"waiters"`
	OldestWait *reply.Seconds `json:"oldest_wait"` // null if there are no waiters
	Connected  *bool          `json:"connected"`   // of that holder; null if unknown
	Finished   bool           `json:"finished"`
	ClientLost bool           `json:"client_lost,omitempty"`
	Free       *uint16        `json:"free,omitempty"` // of a pool's resources
	Disabled   *uint16        `json:"disabled,omitempty"`
}

func columnNames() []string {
	names := make([]string, len(order.Columns))
	for i, c := range order.Columns {
		names[i] = c.Name
	}
	return names
}

func (s *Server) listView(r *http.Request, in listInput) *reply.Response {
	caller := callerOf(r)
	isOperator := caller.Has(auth.Operate)
	if in.sort == "token" && !isOperator { // the cursor would reveal fencing tokens
		return s.rejectForbidden(r, caller, "sort: sorting by token requires the operate scope", "")
	}
	q, errResp := buildListQuery(&in)
	if errResp != nil {
		return errResp
	}
	q.Visible = func(key []byte) bool { return caller.May(auth.Read, key) }
	rows := s.node.Rows()
	if in.cursor != nil && q.Column.IsTime && in.cursor.epoch != rows.Epoch {
		return reply.Invalid("cursor", "is from an earlier epoch: start again at the first page")
	}
	var indexID uint64
	if in.cursor != nil {
		indexID = in.cursor.index
	}
	page, end, indexID := s.listIndex.page(q, rows, caller.Name(), indexID, s.node.BufferBytes()/indexBudgetDivisor)
	body := listBody{Items: make([]listItemBody, len(page.Rows)), Total: page.Total, AsOf: positionBody{rows.Epoch, rows.Seq}}
	for i := range page.Rows {
		body.Items[i] = newListItemBody(&page.Rows[i], rows, isOperator)
		if h := s.node.HolderOf(&page.Rows[i]); h != nil {
			body.Items[i].Connected, body.Items[i].Finished = connectedOrNull(h.Connection), h.Finished
			body.Items[i].ClientLost = h.ClientLost()
		}
	}
	if page.HasMore() && len(page.Rows) > 0 {
		next := cursor{column: q.Column.Name, desc: q.Desc, epoch: rows.Epoch, index: indexID, Position: end}.String()
		body.NextCursor = &next
	}
	return s.confirmRead(r, in.local, rows.Epoch, reply.OK(body, fmt.Sprintf("%d keys", page.Total)))
}

// buildListQuery converts the request's filter, sort, order, limit and cursor to a query.
func buildListQuery(in *listInput) (*order.Query, *reply.Response) {
	q := &order.Query{Filter: in.filter, Column: &order.Columns[0], Desc: in.order == "desc", Size: defaultListLimit}
	if c := order.ColumnByName(in.sort); c != nil {
		q.Column = c
	}
	if in.limit != nil {
		q.Size = *in.limit
	}
	if c := in.cursor; c != nil {
		if c.column != q.Column.Name || c.desc != q.Desc {
			return nil, reply.Invalid("cursor", "belongs to another sort or order")
		}
		q.From = &c.Position
	}
	return q, nil
}

func newListItemBody(r *locks.Row, rows *node.Rows, showToken bool) listItemBody {
	b := listItemBody{
		Key: r.Key, State: stateName(r.Holders > 0), Mode: reply.ModeName(r.Mode), Slots: r.Slots, Used: r.Used, Holders: r.Holders, Waiters: r.Waiters,
	}
	if r.Mode == locks.ModePool {
		b.Free, b.Disabled = new(r.Slots-r.Used-r.Disabled), &r.Disabled
	}
	if r.Holders > 0 {
		held, lease := reply.Seconds(max(rows.At.Sub(order.TruncateToMillis(r.HeldSince)), 0)), reply.Seconds(max(order.TruncateToMillis(r.LeaseEnds).Sub(rows.At), 0))
		b.Owner = &r.Owner
		b.HeldFor = &held
		b.Lease = &lease
		if showToken {
			b.Token = &r.Token
		}
	}
	if r.Waiters > 0 {
		waited := reply.Seconds(max(rows.At.Sub(order.TruncateToMillis(r.OldestWait)), 0)) // the wait may have begun after rows.At
		b.OldestWait = &waited
	}
	return b
}
