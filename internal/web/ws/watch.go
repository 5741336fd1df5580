package ws

import (
	"context"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// watch is a subscription to events. It writes them itself and blocks on a slow client; the feed moves on
// and later reports a gap, so that client delays nobody.
type watch struct {
	sub    *feed.Subscription // nil: only stats
	prefix string
	stats  bool
	stop   context.CancelFunc
	done   chan struct{}
}

// watchBuffer is the send buffer of a watching connection: about a second of events. The default grows to
// megabytes, and until that is full a stalled client costs as much as one that reads.
const watchBuffer = 32 << 10

func (c *socket) watch(m message) *reply.Response {
	in, refusal := watchSchema.Decode(m.fields)
	if refusal != nil {
		return refusal
	}
	who := c.who.Load()
	if !who.Has(auth.Read) {
		return c.client.Deny(who, who.Refusal(auth.Read, ""))
	}
	w := &watch{prefix: in.prefix, stats: true, done: make(chan struct{})}
	filter := feed.Filter{Prefix: in.prefix, Traffic: true, For: who}
	if in.types != nil {
		filter.Types, w.stats = in.types.notices, in.types.stats
	}
	c.stopWatch()
	if in.types == nil || len(filter.Types) > 0 {
		var err error
		if w.sub, err = c.node.Feed().Subscribe(filter); err != nil {
			c.node.NoteLimit(node.LimitPrefixes, c.client.Remote)
			return reply.FailWith(reply.Limit, err.Error(), reply.Facts{Limit: "prefixes"})
		}
	}
	if w.stats {
		c.srv.stats.prime(c.node)
	}
	if tcp, ok := c.net.raw().(interface{ SetWriteBuffer(bytes int) error }); ok {
		tcp.SetWriteBuffer(watchBuffer) // on failure the larger default stays
	}
	var ctx context.Context
	ctx, w.stop = context.WithCancel(c.ctx)
	c.watching.Store(w)
	go w.run(ctx, c)
	return nil
}

func (c *socket) unwatch(m message) *reply.Response {
	_, refusal := params.None.Decode(m.fields)
	if refusal == nil {
		c.stopWatch()
	}
	return refusal
}

// stopWatch ends the watch and waits for it.
func (c *socket) stopWatch() {
	c.runBatch()
	w := c.watching.Swap(nil)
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
		b := w.next(ctx, due)
		c.events.Set(cap(b.Notices) * itemOverhead)
		sent := w.send(ctx, c, &b)
		c.events.Set(0)
		if now := time.Now(); sent && w.stats && !now.Before(due) && ctx.Err() == nil {
			sent = c.writeNow(c.srv.stats.get(c.node))
			due = now.Add(time.Second)
		}
		if !sent {
			c.close(disconnected)
			return
		}
	}
}

// next waits for events, but not beyond the time for stats.
func (w *watch) next(ctx context.Context, due time.Time) (b feed.Batch) {
	if w.stats {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, due)
		defer cancel()
	}
	if w.sub == nil {
		<-ctx.Done()
		return b
	}
	b, _ = w.sub.Next(ctx) // its error is ctx's
	return b
}

// writeNow writes a message past the queue, blocking until the client has room.
func (c *socket) writeNow(body any) bool {
	return c.ws.Write(context.Background(), websocket.MessageText, reply.JSON(body)) == nil
}

type gapPush struct {
	Push string `json:"push"`
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
}

type eventPush struct {
	Push    string      `json:"push"`
	Seq     uint64      `json:"seq"`
	Type    string      `json:"type"`
	At      *time.Time  `json:"at,omitempty"`
	Prefix  *string     `json:"prefix,omitempty"` // skipped: whose
	Key     string      `json:"key,omitempty"`
	Token   locks.Token `json:"token,omitempty"`
	Owner   string      `json:"owner,omitempty"`
	Node    string      `json:"node,omitempty"`
	Role    string      `json:"role,omitempty"`
	Text    string      `json:"text,omitempty"`
	Action  string      `json:"action,omitempty"`
	Who     string      `json:"who,omitempty"`
	From    string      `json:"from,omitempty"`
	Why     string      `json:"why,omitempty"`
	Result  string      `json:"result,omitempty"`
	Skipped uint64      `json:"skipped,omitempty"`
}

// send writes a batch, encoding each message only when the previous one is out.
func (w *watch) send(ctx context.Context, c *socket, b *feed.Batch) bool {
	if b.GapTo != 0 && !c.writeNow(gapPush{"gap", b.GapFrom, b.GapTo}) {
		return false
	}
	for i := range b.Notices {
		if ctx.Err() != nil {
			return true
		}
		if !c.writeNow(eventOf(&b.Notices[i], c.who.Load().Has(auth.Operate))) {
			return false
		}
	}
	return b.Skipped == 0 || c.writeNow(eventPush{Push: "event", Type: "skipped", Seq: b.Seq, Prefix: &w.prefix, Skipped: b.Skipped})
}

// eventOf encodes a notice. A token suffices to release a lock, so only operators see it.
func eventOf(one *feed.Notice, operate bool) eventPush {
	at := one.At.UTC().Truncate(time.Millisecond)
	e := eventPush{
		Push: "event", Seq: one.Seq, Type: one.Type.String(), At: &at, Key: one.Key, Token: one.Token, Owner: one.Owner,
		Node: one.Node, Text: one.Text, Action: one.Action, Who: one.Who, From: one.From, Why: one.Why, Result: one.Result,
		Skipped: one.Skipped,
	}
	if one.Type == feed.Role {
		e.Role = one.Role
	}
	if !operate {
		e.Token = 0
	}
	return e
}
