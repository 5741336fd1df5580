package web

import (
	"net/http"

	"holdfast/internal/locks"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

const disablePath = "/v1/disable"

type addedBody struct {
	Status  string `json:"status"`
	Key     string `json:"key"`
	Durable bool   `json:"durable"` // the pool outlasts a restart of this node
}

// changeList returns the handler of one change of a pool's list. The node checks the caller's rights,
// and reports the change to the feed and the log.
func (s *Server) changeList(op locks.Op, schema params.Schema[params.Lock]) http.HandlerFunc {
	return jsonHandler(schema, func(r *http.Request, in params.Lock) *reply.Response {
		result, errResp := s.runForRequest(r, in.Key, in.Command(op))
		status := reply.ListStatus[op]
		switch {
		case result.InDoubt: // a redirect would repeat the change, which could undo a later one
			return outcomeUnknownResponse()
		case errResp != nil:
			return errResp
		case op == locks.OpAddResources:
			return reply.OK(addedBody{status, in.Key, s.node.KeepsState()}, status)
		}
		return reply.OK(&reply.Result{Status: status, Key: in.Key}, status)
	})
}
