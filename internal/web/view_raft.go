package web

import (
	"net/http"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// raftBody is the part of /v1/cluster that exists only in Raft mode.
type raftBody struct {
	Term      uint64           `json:"term"`
	Voters    int              `json:"voters"`
	Reachable int              `json:"reachable"`
	Missing   int              `json:"missing"`
	Members   []raftMemberBody `json:"members"`
}

type raftMemberBody struct {
	Name  string `json:"name"`
	Voter bool   `json:"voter"`
	Alive bool   `json:"alive"`
}

func newRaftBody(q *node.Quorum) *raftBody {
	if q == nil {
		return nil
	}
	body := &raftBody{Term: q.Term, Voters: q.Voters, Reachable: q.Live, Missing: q.Missing(), Members: []raftMemberBody{}}
	for _, m := range q.Members {
		body.Members = append(body.Members, raftMemberBody{Name: m.Name, Voter: m.Voter, Alive: m.Alive})
	}
	return body
}

// confirmRead returns res once the state that it was read from is known to be committed and
// current, and otherwise a redirect. A local read is advisory and does not wait.
func (s *Server) confirmRead(r *http.Request, local bool, epoch locks.Token, res *reply.Response) *reply.Response {
	if local || s.node.Confirm(r.Context(), epoch) == nil {
		return res
	}
	return s.redirectResponse(r, s.activeNode())
}
