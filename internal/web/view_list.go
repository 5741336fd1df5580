package web

import (
	"fmt"
	"net/http"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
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

// positionBody is the replication position that a response reflects.
type positionBody struct {
	Epoch locks.Token `json:"epoch"`
	Seq   uint64      `json:"seq"`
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
	var next string
	if page.HasMore() && len(page.Rows) > 0 {
		next = cursor{column: q.Column.Name, desc: q.Desc, epoch: rows.Epoch, index: indexID, Position: end}.String()
	}
	body := s.encodeList(&page, rows, next, isOperator)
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
