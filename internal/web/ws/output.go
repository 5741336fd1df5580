package ws

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// item is an unsent message. A result is encoded only when it is written: the remaining
// lease must be true then, and encoding must not hold the node's mutex.
type item struct {
	text   []byte // nil: encode result
	result locks.Reply
	at     locks.Time // when the node made the result
	late   bool       // the result of a queued acquire: it counts towards MaxPending, not OutputLimit

	// end is the offset in the stream at which the message ends; 0 before its write. It may be
	// too low but never too high: a grant that may have arrived must not be withdrawn.
	end int64
}

// itemOverhead approximates the memory of an item besides its text and key.
const itemOverhead = 256

// output is the queue of unsent messages, guarded by socket.mu.
type output struct {
	queued  []item
	writing []item // taken by the writer
	spare   []item // empty, to be reused
	bytes   int    // of both lists, without late items
	late    int    // late items in both lists
	total   int    // bytes of both lists
	due     int    // commands that the node has not responded to; a queued acquire no longer counts
}

// count adds an item to the totals (sign 1) or removes it (sign -1).
func (o *output) count(i *item, sign int) {
	size := sign * (len(i.text) + len(i.result.Key) + itemOverhead)
	if o.total += size; i.late {
		o.late += sign
	} else {
		o.bytes += size
	}
}

// Push implements node.Sink. It runs under the node's mutex.
func (c *socket) Push(r *locks.Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	late := r.Op == locks.OpAcquire && c.pending[r.Ref].queued
	if r.Op != 0 && !late {
		c.out.due--
	}
	switch {
	case r.Code == locks.Moved:
		if c.closing.Load() == nil {
			c.closeLocked(moved)
			c.enqueueLocked(item{result: locks.Reply{Code: locks.Moved}})
		}
	case r.Code == locks.Queued:
		c.pending[r.Ref] = waiter{queued: true}
		c.reportPositionLocked(r.Ref, r.Position)
	case r.Op == locks.OpCancel: // the reply names the acquire, not the cancel
		c.enqueueLocked(item{text: reply.JSON(cancelResponse(c.cancels[0], r))})
		c.cancels = c.cancels[1:]
	case r.Op != 0 || !c.laggingLocked():
		i := item{result: *r, at: c.node.Now(), late: late}
		i.result.Key = bytes.Clone(r.Key)
		if r.Op == locks.OpAcquire {
			delete(c.pending, r.Ref)
			c.pending = node.Compact(c.pending, &c.peak)
		}
		c.enqueueLocked(i)
	}
}

// Flush implements node.Sink by waking the writer.
func (c *socket) Flush() { signal(c.wake) }

func signal(slot chan struct{}) {
	select {
	case slot <- struct{}{}:
	default:
	}
}

// Report describes the client for the dashboard.
func (c *socket) Report() node.ClientReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return node.ClientReport{Software: c.client.Software, Pending: len(c.pending), Buffered: c.out.bytes}
}

// send queues a message that does not come from the node.
func (c *socket) send(body any) {
	text := reply.JSON(body)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enqueueLocked(item{text: text})
	c.Flush()
}

func (c *socket) enqueueLocked(i item) {
	c.out.queued = append(c.out.queued, i)
	if c.out.count(&i, 1); c.out.bytes > c.srv.cfg.OutputLimit {
		c.closeLocked(tooSlow)
	}
	c.unread.Set(c.out.total)
}

// laggingLocked reports whether to drop advisory pushes, which must not get a slow client disconnected.
func (c *socket) laggingLocked() bool { return c.out.bytes > c.srv.cfg.OutputLimit/2 }

// write is the writer.
func (c *socket) write() {
	defer c.sendClose()
	beats := time.Tick(heartbeat)
	positions := positionTimer{interval: minPositionInterval}
	for {
		why := c.closing.Load()
		if why != nil && !why.flush || !c.writeQueued() || why != nil {
			return
		}
		select {
		case <-c.wake:
		case <-beats:
			c.send(heartbeatPush{"hb"})
		case <-positions.next(c):
			positions.report(c)
		}
	}
}

// writeQueued empties the queue and reports whether the connection is still up.
func (c *socket) writeQueued() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for o := &c.out; len(o.queued) > 0; {
		taken := o.queued
		o.writing, o.queued, o.spare = taken, o.spare, nil
		for items := range slices.Chunk(taken, maxBatch) {
			c.mu.Unlock()
			err := c.writeItems(items)
			c.mu.Lock()
			if err != nil {
				c.closeLocked(disconnected)
				return false
			}
			for i := range items {
				o.count(&items[i], -1)
			}
			o.writing = o.writing[len(items):]
			c.unread.Set(o.total)
			signal(c.written)
		}
		if o.writing = nil; len(taken) <= maxBatch {
			o.spare = slices.Delete(taken, 0, len(taken))
		}
	}
	return true
}

// writeItems sends items in one write to the network.
func (c *socket) writeItems(items []item) error {
	const minHeaderBytes = 2
	text, now := make([]byte, 0, 256), c.node.Now()
	for i := range items {
		text = c.encode(text[:0], &items[i], now)
		items[i].end = c.net.accepted.Load() + minHeaderBytes + int64(len(text))
		c.net.more.Store(i < len(items)-1)
		if err := c.ws.Write(context.Background(), websocket.MessageText, text); err != nil {
			return err
		}
	}
	return nil
}
