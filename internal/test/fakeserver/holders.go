package fakeserver

import (
	"slices"
	"time"

	"holdfast/wire"
)

// poll is a holders request that waits for a change.
type poll struct {
	conn    *Conn
	request wire.Request
	timer   *time.Timer // ends the wait
}

func (t *Table) askHolders(c *Conn, r *wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, p := t.entryFor(string(r.Key)), &poll{conn: c, request: *r}
	if r.After != e.cursor() {
		e.sendHolders(p)
		return
	}
	e.polls = append(e.polls, p)
	p.timer = time.AfterFunc(time.Duration(r.WaitMS)*time.Millisecond, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		e.removePolls(func(other *poll) bool { return other == p }, e.sendHolders)
	})
}

// cursor returns a digest of the holders' tokens that is not 0.
func (e *keyEntry) cursor() (digest uint64) {
	for _, h := range e.holders {
		digest = digest*1_000_003 + h.token
	}
	return digest<<1 | 1
}

// answerPolls answers the polls whose cursor is out of date.
func (e *keyEntry) answerPolls() {
	e.removePolls(func(p *poll) bool { return p.request.After != e.cursor() }, e.sendHolders)
}

// endPolls ends the polls of c. If moved is set, they get a redirect.
func (e *keyEntry) endPolls(c *Conn, moved bool) {
	e.removePolls(func(p *poll) bool { return p.conn == c }, func(p *poll) {
		if moved {
			c.redirect(&p.request)
		}
	})
}

func (e *keyEntry) removePolls(matches func(*poll) bool, answer func(*poll)) {
	e.polls = slices.DeleteFunc(e.polls, func(p *poll) bool {
		if !matches(p) {
			return false
		}
		p.timer.Stop()
		answer(p)
		return true
	})
}

// sendHolders answers p with a frame for each holder and an empty last one, so that every client
// must join frames. The holders have no owner.
func (e *keyEntry) sendHolders(p *poll) {
	frame := wire.Reply{Status: wire.StatusMoreHolders, Cursor: e.cursor(), Total: uint32(len(e.holders))}
	for i, h := range e.holders {
		if slots := max(h.request.Slots, 1); i == 0 || slots < frame.Slots {
			frame.Slots, frame.Shared = slots, h.request.Flags&wire.FlagShared != 0
		}
	}
	for _, h := range e.holders {
		frame.Holders = wire.AppendHolder(nil, &wire.Holder{
			Token: h.token, LeaseMS: uint32(time.Until(h.expiresAt).Milliseconds()), Slot: h.slot, HasSlot: h.request.Slots > 1, Value: h.request.Value,
		})
		p.conn.Reply(&p.request, frame)
	}
	frame.Status, frame.Holders = wire.StatusHolders, nil
	p.conn.Reply(&p.request, frame)
}
