package ws

import (
	"cmp"
	"errors"
	"fmt"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/fatal"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

type holdersResponse struct {
	ID     uint64 `json:"id"`
	Status string `json:"status"`
	reply.Holders
}

// handleHolders starts a query for a key's holders. It may wait for a change or a commit, so it gets
// its own goroutine.
func (c *socket) handleHolders(m message) *reply.Response {
	q, errResp := params.Holders.Decode(m.fields)
	if errResp != nil {
		return errResp
	}
	if c.pendingQueries.Load() >= node.MaxQueriesPerConnection {
		c.node.NoteLimit(node.LimitPending, c.client.Remote)
		return reply.FailWith(reply.Limit, fmt.Sprintf("a connection can have %d pending requests for holders", node.MaxQueriesPerConnection),
			reply.Extensions{Key: q.Key, Limit: "pending"})
	}
	q.Wait, q.Follow = cmp.Or(q.Wait, params.DefaultHoldersWait), true
	q.Caller, q.Remote = c.caller.Load(), c.client.Remote
	c.runBatch() // the answer includes this connection's earlier requests
	c.pendingQueries.Add(1)
	c.queries.Go(func() { c.runQuery(m.id, q) })
	return nil
}

func (c *socket) runQuery(id uint64, q node.HoldersQuery) {
	defer fatal.OnPanic()
	answer, err := c.node.Holders(c.ctx, q)
	c.pendingQueries.Add(-1) // before the client can send the next one
	switch refusal := reply.HoldersError(q.Key, err); {
	case err == nil:
		c.sendLocal(holdersResponse{id, "holders", reply.NewHolders(q.Key, &answer)})
	case refusal != nil:
		c.sendLocal(errorResponse(id, refusal))
	case errors.Is(err, node.ErrNotActive):
		c.Push(&locks.Reply{Code: locks.Moved})
		c.Flush()
	}
}
