package ws

import (
	"cmp"
	"errors"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

type holdersResponse struct {
	ID     uint64 `json:"id"`
	Status string `json:"status"`
	reply.Holders
}

// handleHolders starts a query for a key's holders.
func (c *socket) handleHolders(m message) *reply.Response {
	q, errResp := params.Holders.Decode(m.fields)
	if errResp != nil {
		return errResp
	}
	q.Wait, q.Follow = cmp.Or(q.Wait, params.DefaultHoldersWait), true
	q.Caller, q.Remote = c.caller.Load(), c.client.Remote
	if c.queries == nil {
		queries := c.node.NewQueries(q.Remote, c.hasRoomForHolders, c.evict)
		c.mu.Lock()
		c.queries = queries
		c.mu.Unlock()
	}
	c.runBatch() // the answer includes this connection's earlier requests
	id := m.id
	return reply.HoldersError(q.Key, c.queries.Start(q, func(answer *node.Holders, err error) { c.sendHolders(id, q.Key, answer, err) }))
}

func (c *socket) hasRoomForHolders() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.totalBytes <= c.srv.cfg.OutputLimit/4
}

func (c *socket) sendHolders(id uint64, key string, answer *node.Holders, err error) {
	switch refusal := reply.HoldersError(key, err); {
	case err == nil:
		c.sendMessage(outMessage{text: reply.JSON(holdersResponse{id, "holders", reply.NewHolders(key, answer)}), deferred: true})
	case refusal != nil:
		c.sendLocal(errorResponse(id, refusal))
	case errors.Is(err, node.ErrNotActive):
		c.Push(&locks.Reply{Code: locks.Moved})
		c.Flush()
	}
}
