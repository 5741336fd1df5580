package web

import (
	"net/http"

	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

// confirmRead returns res once the state that it was read from is known to be committed and
// current, and otherwise movedResponse. A local read is advisory and does not wait.
func (s *Server) confirmRead(r *http.Request, local bool, epoch locks.Token, res *reply.Response) *reply.Response {
	if local || s.node.Confirm(r.Context(), epoch) == nil {
		return res
	}
	return s.movedResponse(r)
}
