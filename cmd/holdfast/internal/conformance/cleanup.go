package conformance

import (
	"fmt"
	"sync/atomic"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// ticketRules: a later call may hold the grant of a ticket that the caller chose, so a
// client never releases it in the background.
var ticketRules = []Rule{
	{11, "a caller's ticket: a late grant gets one conditional release on its connection", func(b *bench) {
		b.upgraded(plain, grace)
		acquire, token := b.grantAfterCancel()
		r := b.releaseOf("jobs", token)
		good := r.Options == wire.OptionConditional && r.conn == acquire.conn
		b.check(good, fmt.Sprintf("a conditional release at %v", acquire.conn), "%v", r)
		r.conn.cut()
		b.leftAlone("jobs")
	}},
	{11, "a caller's ticket: a late grant at an older node is not released", func(b *bench) {
		n := b.nodes(2)
		n[1].offer(wire.FeatureOptions, grace) // only the standby is upgraded
		b.connected(plain, n...)
		b.grantAfterCancel()
		b.leftAlone("jobs")
	}},
	{11, "a caller's ticket: nothing follows a cancel whose connection drops", func(b *bench) {
		b.upgraded(plain, grace)
		id, r := b.acquireWithTicket("jobs")
		b.cancel(id)
		b.cancelOf(r).conn.cut()
		b.refused(id, soon, lines.ErrCancelled)
		b.leftAlone("jobs")
	}},
	{11, "a caller's ticket: an expired lock is not released", func(b *bench) {
		b.upgraded(plain, grace)
		id, _, _ := b.lockWithTicket("jobs", shortLease)
		b.extend(id, longLease)
		r := b.extensionOf("jobs")
		b.lost(id, soon)
		r.reply(*extendAll(r)) // so the client knows that the node still has the grant
		b.leftAlone("jobs")
	}},
	{11, "a caller's ticket: a bound lock that is lost is not released", func(b *bench) {
		b.upgraded(plain, shortGrace)
		id, _, r := b.lockWithTicket("jobs", longLease, bound)
		r.conn.freeze()
		b.lost(id, soon)
		b.none("no release", soon/3, of(wire.OpRelease, "jobs"))
	}},
	{11, "a caller's ticket: its release is not replayed after a failover", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		id, token, _ := b.lockWithTicket("jobs", longLease)
		b.releaseAndFailOver(id, token, n)
		b.leftAlone("jobs")
	}},
}

// replayRules: the welcome of the connection that ended says whether a failover needs repair.
var replayRules = []Rule{
	{11, "after a lossless node, only unanswered requests are repeated", func(b *bench) {
		n := b.nodes(2)
		n[0].offer(wire.FeatureOptions|wire.FeatureLossless, grace)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		b.releaseAndFailOver(id, token, n)
		b.leftAlone("jobs")
	}},
	{11, "after an upgraded node that is not lossless, a release is replayed", func(b *bench) {
		n := b.nodes(2)
		n[0].offer(wire.FeatureOptions, grace)
		n[1].offer(wire.FeatureOptions|wire.FeatureLossless, grace)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		b.releaseAndFailOver(id, token, n)
		b.releaseOf("jobs", token).reply(wire.Reply{Status: wire.StatusNone})
	}},
}

// grantAfterCancel has an acquire of "jobs" with the caller's ticket win the race
// against its cancel.
func (b *bench) grantAfterCancel() (acquire *request, token uint64) {
	id, acquire := b.acquireWithTicket("jobs")
	b.cancel(id)
	c := b.cancelOf(acquire)
	token = b.grant(acquire, longLease)
	c.reply(wire.Reply{Status: wire.StatusNone})
	b.refused(id, soon, lines.ErrCancelled)
	return acquire, token
}

// releaseAndFailOver releases the lock on "jobs" at n[0], which then crashes with the
// release of another key unanswered. It returns once n[1] has answered that one.
func (b *bench) releaseAndFailOver(lock int, token uint64, n []*node) {
	other, otherToken, _ := b.lock("other", longLease)
	done := b.release(lock)
	b.releaseOf("jobs", token).released()
	b.ok(done)
	done = b.release(other)
	b.releaseOf("other", otherToken)
	none := denyExcept("jobs")
	var repeated atomic.Bool
	n[1].answerAll(func(r *request) *wire.Reply {
		if of(wire.OpRelease, "other")(r) {
			repeated.Store(true)
		}
		return none(r)
	})
	n[1].serve()
	n[0].refuse()
	b.ok(done)
	b.check(repeated.Load(), "the unanswered release again", "none")
}

// leftAlone checks that the client neither releases key nor looks its ticket up.
func (b *bench) leftAlone(key string) {
	b.none(fmt.Sprintf("no further release or acquire of %q", key), soon/3, func(r *request) bool {
		return of(wire.OpRelease, key)(r) || of(wire.OpAcquire, key)(r)
	})
}
