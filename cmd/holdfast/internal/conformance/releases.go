package conformance

import (
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// releaseRules: a release is retried until its outcome is known.
var releaseRules = []Rule{
	{6, "a release is sent with the token of its grant", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		done := b.release(id)
		b.releaseOf("jobs", token).released()
		b.ok(done)
		b.check(!b.held(id), "the lock does not count as held", "held is true")
	}},
	{6, "a release whose connection drops is sent again", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		done := b.release(id)
		b.releaseOf("jobs", token).conn.cut()
		b.releaseOf("jobs", token).released()
		b.ok(done)
	}},
	{6, "N after a try of unknown outcome counts as done", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		done := b.release(id)
		b.releaseOf("jobs", token).conn.cut()
		b.releaseOf("jobs", token).reply(wire.Reply{Status: wire.StatusNone})
		b.ok(done)
	}},
	{6, "N at the first try: not held", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		done := b.release(id)
		b.releaseOf("jobs", token).reply(wire.Reply{Status: wire.StatusNone})
		b.refused(done, soon, lines.ErrNotHeld, lines.ErrLost)
	}},
	{6, "a release is retried every 200 ms, for 5 s", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, _, _ := b.lock("jobs", 20*time.Second)
		arrivals := make(chan time.Time, 4096)
		n[0].answerAll(func(r *request) *wire.Reply {
			select {
			case arrivals <- r.at:
			default: // a client without pauses; enough is known
			}
			a := refusal(wire.CodeUnavailable, "for now")
			return &a
		})
		began := time.Now()
		a := b.answerWithin(b.release(id), 5*time.Second+4*slack)
		b.check(!a.OK && a.at.Sub(began) >= 4500*time.Millisecond, "an error after 5 s", "after %v: %s", a.at.Sub(began).Round(time.Millisecond), a.describe())
		count := len(arrivals)
		b.check(count >= 15 && count <= 32, "about 25 tries", "%d", count)
	}},
	{6, "a release whose acquire was cancelled meanwhile is sent all the same", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		b.cancel(id)
		b.check(b.held(id), "the lock counts as held after the cancel", "held is false")
		done := b.release(id)
		b.releaseOf("jobs", token).released()
		b.ok(done)
	}},
	{6, "a release answered by an active that is lost is sent to the next one", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		id, token, acquire := b.lock("jobs", longLease)
		done := b.release(id)
		b.releaseOf("jobs", token).released()
		b.ok(done)
		n[1].answerAll(denyExcept("jobs"))
		n[1].serve()
		n[0].refuse()
		b.releaseOf("jobs", token).reply(wire.Reply{Status: wire.StatusNone})
		b.none("nothing more about the key, unless the turn is withdrawn", soon/3, func(r *request) bool {
			withdrawn := r.Op == wire.OpAcquire && r.Ticket == acquire.Ticket && r.Flags == wire.FlagTry|wire.FlagRetry
			return string(r.Key) == "jobs" && !withdrawn
		})
	}},
}

// cancelRules: no call that was given up leaves a lock behind.
var cancelRules = []Rule{
	{6, "a cancelled acquire is withdrawn", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		r := b.acquireOf("jobs")
		b.cancel(id)
		c := b.cancelOf(r)
		b.refused(id, soon, lines.ErrCancelled)
		r.reply(wire.Reply{Status: wire.StatusCancelled})
		c.reply(wire.Reply{Status: wire.StatusCancelled})
		b.none("nothing more about the key", soon/3, func(r *request) bool { return string(r.Key) == "jobs" })
	}},
	{6, "a grant that won the race against the cancel is released", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		r := b.acquireOf("jobs")
		b.cancel(id)
		c := b.cancelOf(r)
		token := b.grant(r, longLease)
		c.reply(wire.Reply{Status: wire.StatusNone})
		b.refused(id, soon, lines.ErrCancelled)
		b.releaseOf("jobs", token).released()
	}},
	{6, "a cancel whose connection drops: what the ticket holds is released", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		b.cancel(id)
		b.cancelOf(first).conn.cut()
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		token := b.grant(again, longLease)
		b.releaseOf("jobs", token).released()
		b.refused(id, soon, lines.ErrCancelled)
	}},
	{6, "a grant that comes after the wait was given up is released", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs", wait(500*time.Millisecond))
		r := b.acquireOf("jobs")
		b.refused(id, soon, lines.ErrNotAcquired)
		token := b.grant(r, longLease)
		b.releaseOf("jobs", token).released()
	}},
	{6, "calls under way at a close are answered closed", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		b.acquireOf("jobs")
		done := b.tell(&lines.Command{Op: lines.OpClose})
		b.refused(id, soon, lines.ErrClosed)
		b.ok(done)
		b.until("both connections end", soon, func() bool { return len(n[0].welcomed()) == 0 })
	}},
}

// cancelOf waits for the cancel of an acquire. One in ordered mode can't be
// named, so its client gives up by other means.
func (b *bench) cancelOf(acquire *request) *request {
	c := b.arrives("a cancel", soon, op(wire.OpCancel))
	good := c.Target == acquire.ID && c.conn == acquire.conn
	b.check(good, "the cancel of the acquire, on its connection", "%v after %v", c, acquire)
	return c
}
