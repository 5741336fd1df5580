package ws

import (
	"context"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// watch is a client's subscription to events. Its goroutine writes directly to the connection and
// blocks on a slow client. The feed does not wait, and reports a gap later, so that client delays
// no one else.
type watch struct {
	sub        *feed.Subscription // nil if only stats are watched
	prefix     string
	wantsStats bool
	stop       context.CancelFunc
	done       chan struct{}
}

// watchSendBuffer is the socket send buffer size of a watching connection: about a second of
// events. The default grows to megabytes, and until that fills, a stalled client costs as much CPU
// as one that reads.
const watchSendBuffer = 32 << 10

func (c *socket) handleWatch(m message) *reply.Response {
	in, errResp := watchSchema.Decode(m.fields)
	if errResp != nil {
		return errResp
	}
	caller := c.caller.Load()
	if !caller.Has(auth.Read) {
		return c.client.Deny(caller, caller.Refusal(auth.Read, ""))
	}
	w := &watch{prefix: in.prefix, wantsStats: true, done: make(chan struct{})}
	filter := feed.Filter{Prefix: in.prefix, Traffic: true, For: caller}
	if in.types != nil {
		filter.Types, w.wantsStats = in.types.notices, in.types.stats
	}
	c.stopWatch()
	if in.types == nil || len(filter.Types) > 0 {
		var err error
		if w.sub, err = c.node.Feed().Subscribe(filter); err != nil {
			c.node.NoteLimit(node.LimitPrefixes, c.client.Remote)
			return reply.FailWith(reply.Limit, err.Error(), reply.Extensions{Limit: "prefixes"})
		}
	}
	if w.wantsStats {
		c.srv.stats.ensureBaseline(c.node)
	}
	if tcp, ok := c.transport.rawConn().(interface{ SetWriteBuffer(bytes int) error }); ok {
		tcp.SetWriteBuffer(watchSendBuffer) // on failure the larger default stays
	}
	var ctx context.Context
	ctx, w.stop = context.WithCancel(c.ctx)
	c.activeWatch.Store(w)
	go w.run(ctx, c)
	return nil
}

func (c *socket) handleUnwatch(m message) *reply.Response {
	_, errResp := params.None.Decode(m.fields)
	if errResp == nil {
		c.stopWatch()
	}
	return errResp
}

// stopWatch stops the current watch, if any, and waits for its goroutine.
func (c *socket) stopWatch() {
	c.runBatch()
	w := c.activeWatch.Swap(nil)
	if w == nil {
		return
	}
	w.stop()
	<-w.done
	if w.sub != nil {
		w.sub.Close()
	}
}

// run sends events and stats until ctx ends.
func (w *watch) run(ctx context.Context, c *socket) {
	defer close(w.done)
	due := time.Now().Add(time.Second)
	for ctx.Err() == nil {
		b := w.nextBatch(ctx, due)
		c.eventMemory.Set(cap(b.Notices) * messageOverhead)
		sent := w.sendBatch(ctx, c, &b)
		c.eventMemory.Set(0)
		if now := time.Now(); sent && w.wantsStats && !now.Before(due) && ctx.Err() == nil {
			sent = c.writeDirect(c.srv.stats.current(c.node))
			due = now.Add(time.Second)
		}
		if !sent {
			c.close(closeDisconnected)
			return
		}
	}
}

// nextBatch waits for events. If stats are watched, it returns by due at the latest.
func (w *watch) nextBatch(ctx context.Context, due time.Time) (b feed.Batch) {
	if w.wantsStats {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, due)
		defer cancel()
	}
	if w.sub == nil {
		<-ctx.Done()
		return b
	}
	b, _ = w.sub.Next(ctx) // fails only when ctx ends
	return b
}

// writeDirect writes a message without queueing it, blocking while the send buffer is full. It
// reports success.
func (c *socket) writeDirect(body any) bool {
	return c.bufferMessage(reply.JSON(body)) == nil && c.transport.flush() == nil
}

type gapPush struct {
	Push string `json:"push"`
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
}

type eventPush struct {
	Push     string      `json:"push"`
	Seq      uint64      `json:"seq"`
	Type     string      `json:"type"`
	At       *time.Time  `json:"at,omitempty"`
	Prefix   *string     `json:"prefix,omitempty"` // for type "skipped": the watch's prefix
	Key      string      `json:"key,omitempty"`
	Resource string      `json:"resource,omitempty"`
	Token    locks.Token `json:"token,omitempty"`
	Owner    string      `json:"owner,omitempty"`
	Weight   uint16      `json:"weight,omitempty"`
	Node     string      `json:"node,omitempty"`
	Role     string      `json:"role,omitempty"`
	Text     string      `json:"text,omitempty"`
	Action   string      `json:"action,omitempty"`
	Who      string      `json:"who,omitempty"`
	From     string      `json:"from,omitempty"`
	Why      string      `json:"why,omitempty"`
	Result   string      `json:"result,omitempty"`
	Skipped  uint64      `json:"skipped,omitempty"`
}

// sendBatch writes a batch of events, encoding each only after the previous one is written. It
// returns false if a write fails.
func (w *watch) sendBatch(ctx context.Context, c *socket, b *feed.Batch) bool {
	if b.GapTo != 0 && !c.writeDirect(gapPush{"gap", b.GapFrom, b.GapTo}) {
		return false
	}
	for i := range b.Notices {
		if ctx.Err() != nil {
			return true
		}
		if !c.writeDirect(newEventPush(&b.Notices[i], c.caller.Load().Has(auth.Operate))) {
			return false
		}
	}
	return b.Skipped == 0 || c.writeDirect(eventPush{Push: "event", Type: "skipped", Seq: b.Seq, Prefix: &w.prefix, Skipped: b.Skipped})
}

// newEventPush converts a feed notice. A fencing token is enough to release a lock, so only
// operators see it.
func newEventPush(n *feed.Notice, isOperator bool) eventPush {
	at := n.At.UTC().Truncate(time.Millisecond)
	e := eventPush{
		Push: "event", Seq: n.Seq, Type: n.Type.String(), At: &at, Key: n.Key, Token: n.Token, Owner: n.Owner,
		Node: n.Node, Text: n.Text, Action: n.Action, Who: n.Who, From: n.From, Why: n.Why, Result: n.Result,
		Skipped: n.Skipped, Weight: n.Weight, Resource: n.Resource,
	}
	if n.Type == feed.Role {
		e.Role = n.Role
	}
	if !isOperator {
		e.Token = 0
	}
	return e
}
