package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

const holdersPath = "/v1/holders"

// handleHolders responds with a key's holders: at once, or with a cursor when they have changed.
// The node checks the caller's rights, because the scope depends on the query.
func (s *Server) handleHolders(w http.ResponseWriter, r *http.Request) {
	q, errResp := params.Holders.Read(w, r)
	if errResp != nil {
		reply.Send(w, r, errResp)
		return
	}
	q.Wait, q.Follow = min(cmp.Or(q.Wait, params.DefaultHoldersWait), s.cfg.MaxWait), true
	q.Caller, q.Remote = callerOf(r), s.clientAddr(r)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.pollCtx, cancel)()
	answer, err := s.node.Holders(ctx, q)
	switch refusal := reply.HoldersError(q.Key, err); {
	case refusal != nil:
		reply.Send(w, r, refusal)
	case err != nil && s.pollCtx.Err() != nil:
		reply.Send(w, r, reply.Stopping())
	case err != nil && r.Context().Err() != nil:
		reply.Send(w, r, halfClosedResponse())
	case err != nil:
		reply.Send(w, r, s.movedResponse(r))
	default:
		buffer := s.newBuffer(w, r)
		defer buffer.Close()
		buffer.Set(len(answer.List) * listedHolderBytes)
		reply.Send(w, r, reply.OK(reply.NewHolders(q.Key, &answer), fmt.Sprintf("%s: %d hold it", stateName(answer.Total > 0), answer.Total)))
	}
}

// listedHolderBytes estimates the memory of one holder in a response that is being written.
const listedHolderBytes = 1 << 10
