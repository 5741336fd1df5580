package native

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

// holdersQueries owns the goroutines of a connection's pending holders requests.
type holdersQueries struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	count   atomic.Int32
}

// handleHolders starts a holders request. It may wait for a change or a commit, so it gets its own
// goroutine.
func (c *conn) handleHolders(r *wire.Request) {
	if c.queries == nil {
		c.queries = new(holdersQueries)
		c.queries.ctx, c.queries.cancel = context.WithCancel(context.Background())
	}
	queries := c.queries
	if queries.count.Load() >= node.MaxQueriesPerConnection {
		c.notePendingLimit()
		c.queueErrorReply(r, wire.CodeLimit, fmt.Sprintf("pending: this connection has reached its limit of %d holders requests", node.MaxQueriesPerConnection))
		return
	}
	id, q := r.ID, node.HoldersQuery{
		Key: string(r.Key), After: r.After, Wait: time.Duration(r.WaitMS) * time.Millisecond,
		Follow: r.Flags&wire.FlagFollow != 0, Own: r.Flags&wire.FlagOwn != 0, Caller: c.caller.Load(), Remote: c.remoteAddr,
	}
	queries.count.Add(1)
	queries.running.Go(func() {
		answer, err := c.srv.cfg.Node.Holders(queries.ctx, q)
		queries.count.Add(-1) // before the client can send the next one
		if queries.ctx.Err() == nil {
			c.sendHolders(&wire.Reply{Op: wire.OpHolders, ID: id, Key: []byte(q.Key)}, &answer, err)
			c.Flush()
		}
	})
}

// sendHolders completes frame with the result of a query, and buffers it. A long list takes several
// frames.
func (c *conn) sendHolders(frame *wire.Reply, answer *node.Holders, err error) {
	switch {
	case errors.Is(err, node.ErrNotActive):
		frame.Status = wire.StatusMoved
		c.srv.fillRedirect(frame)
	case errors.Is(err, node.ErrTooManyQueries):
		frame.Status, frame.Code, frame.Message = wire.StatusError, wire.CodeLimit, []byte(err.Error())
	case err != nil:
		frame.Status, frame.Code, frame.Message = wire.StatusError, wire.CodeNotAllowed, []byte("auth: "+err.Error())
	default:
		frame.Status, frame.Cursor, frame.Total = wire.StatusHolders, answer.Cursor, uint32(answer.Total)
		frame.Slots, frame.Shared = answer.Slots, answer.Mode == locks.ModeShared
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, from := range answer.List {
		h := wire.Holder{Token: uint64(from.Token), LeaseMS: toMillis(from.Lease), Owner: []byte(from.Owner), Value: []byte(from.Value)}
		h.Slot, h.HasSlot = slotNumber(from.Slot)
		before := len(frame.Holders)
		if frame.Holders = wire.AppendHolder(frame.Holders, &h); len(frame.Holders) > wire.MaxHoldersBytes {
			full := *frame
			full.Status, full.Holders = wire.StatusMoreHolders, frame.Holders[:before]
			c.out.add(&full, countAsOutput)
			frame.Holders = append(frame.Holders[:0], frame.Holders[before:]...)
		}
	}
	c.out.add(frame, countAsOutput)
}

// stop abandons the pending requests, and waits for their goroutines. q may be nil.
func (q *holdersQueries) stop() {
	if q != nil {
		q.cancel()
		q.running.Wait()
	}
}
