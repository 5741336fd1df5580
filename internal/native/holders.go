package native

import (
	"errors"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/native/translate"
	"holdfast/internal/node"
	"holdfast/wire"
)

// handleHolders starts a holders request.
func (c *conn) handleHolders(r *wire.Request) {
	if c.queries == nil {
		queries := c.srv.cfg.Node.NewQueries(c.remoteAddr, c.hasRoomForHolders, c.evict)
		c.mu.Lock()
		c.queries = queries
		c.mu.Unlock()
	}
	id, q := r.ID, node.HoldersQuery{
		Key: string(r.Key), After: r.After, Wait: time.Duration(r.WaitMS) * time.Millisecond,
		Follow: r.Flags&wire.FlagFollow != 0, Own: r.Flags&wire.FlagOwn != 0, Caller: c.caller.Load(), Remote: c.remoteAddr,
	}
	err := c.queries.Start(q, func(answer *node.Holders, err error) {
		c.sendHolders(&wire.Reply{Op: wire.OpHolders, ID: id, Key: []byte(q.Key)}, answer, err)
		c.Flush()
	})
	if err != nil {
		c.queueErrorReply(r, wire.CodeLimit, err.Error())
	}
}

func (c *conn) hasRoomForHolders() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.size <= c.srv.cfg.OutputLimit/4
}

// maxListBytes limits the list of holders in one frame, and leaves room for wire.Reply.Used.
const maxListBytes = wire.MaxHoldersBytes - 2

// sendHolders completes frame with the result of a query, and buffers it. A long list takes several
// frames.
func (c *conn) sendHolders(frame *wire.Reply, answer *node.Holders, err error) {
	switch {
	case errors.Is(err, node.ErrNotActive):
		frame.Status = wire.StatusMoved
		c.fillRedirect(frame)
		c.pushNodeList()
	case errors.Is(err, node.ErrTooManyQueries), errors.Is(err, node.ErrTooManyOnConnection):
		frame.Status = wire.StatusError
		frame.Code = wire.CodeLimit
		frame.Message = []byte(err.Error())
	case err != nil:
		frame.Status = wire.StatusError
		frame.Code = wire.CodeNotAllowed
		frame.Message = []byte("auth: " + err.Error())
	default:
		frame.Status = wire.StatusHolders
		frame.Cursor = answer.Cursor
		frame.Total = uint32(answer.Total)
		frame.Slots, frame.Shared = answer.Slots, answer.Mode == locks.ModeShared
		if answer.Used != answer.Total {
			frame.Used = uint16(answer.Used)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, from := range answer.List {
		h := wire.Holder{Token: uint64(from.Token), LeaseMS: translate.Millis(from.Lease), Owner: []byte(from.Owner), Value: []byte(from.Value), Resource: []byte(from.Resource)}
		h.AgeMicros, h.MoreSlots = uint64(max(from.Age.Microseconds(), 1)), []byte(from.MoreSlots)
		h.Slot, h.HasSlot = translate.SlotNumber(from.Slot)
		before := len(frame.Holders)
		frame.Holders = wire.AppendHolder(frame.Holders, &h)
		if len(frame.Holders) > maxListBytes {
			full := *frame
			full.Status, full.Holders = wire.StatusMoreHolders, frame.Holders[:before]
			c.out.add(&full, uncounted)
			frame.Holders = append(frame.Holders[:0], frame.Holders[before:]...)
		}
	}
	c.out.add(frame, uncounted)
}
