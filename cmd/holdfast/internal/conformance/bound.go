package conformance

import (
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// The reattach grace that a node states. A client that pings as the official ones do has
// a fifth of it to get its pong, so rules that need the lock to survive use the longer one.
const (
	grace      = 5 * slack
	shortGrace = time.Second
)

// chatty is a client that gets pongs on every connection several times in a grace.
var chatty = lines.Options{PingMS: 200}

// boundRules: a bound lock counts as held only while its connection is known to be open.
// A node may see a connection end right after its last response, and start the grace.
var boundRules = []Rule{
	{10, "a bound lock outlives the grace while its connection is pinged", func(b *bench) {
		n := b.upgraded(plain, grace)
		id, token, r := b.lock("jobs", longLease, bound)
		n.answerAll(confirms(r, token))
		b.kept(id, grace+slack/2)
		b.check(r.conn.lastAnswered().After(r.at), "a ping on the lock's connection within the grace", "none")
	}},
	{10, "a bound lock leaves a silent connection", func(b *bench) {
		b.upgraded(plain, grace)
		id, token, r := b.lock("jobs", longLease, bound)
		r.conn.freeze()
		again := b.arrives("the acquire again, or an extension", grace, confirmation(r, token))
		r.conn.node.answerAll(confirms(r, token))
		again.reply(*confirms(r, token)(again))
		b.kept(id, time.Until(r.at.Add(grace+slack/2)))
	}},
	{10, "a bound lock is lost to silence before the stated grace ends", func(b *bench) {
		n := b.upgraded(plain, grace)
		id, _, r := b.lock("jobs", longLease, bound)
		n.greet(ignores)
		for _, c := range n.welcomed() {
			c.freeze()
		}
		b.lostInGrace(id, r.conn.lastAnswered())
	}},
	{10, "pongs on another connection do not keep a bound lock", func(b *bench) {
		b.upgraded(chatty, grace)
		id, _, r := b.lock("jobs", longLease, bound)
		r.conn.freeze()
		b.lostInGrace(id, r.conn.lastAnswered())
	}},
	{10, "pongs after M do not keep a bound lock", func(b *bench) {
		n := b.upgraded(chatty, grace)
		id, _, _ := b.lock("jobs", longLease, bound)
		n.become(wire.RoleStandby, nil)
		n.answerAll(func(*request) *wire.Reply { a := moved(nil); return &a })
		for _, c := range n.welcomed() {
			c.push(wire.Reply{Op: wire.OpMoved})
		}
		b.lostInGrace(id, time.Now())
	}},
	{10, "a bound grant that arrives after the grace is not reported unconfirmed", func(b *bench) {
		n := b.upgraded(plain, shortGrace)
		for _, c := range n.welcomed() {
			c.silence()
		}
		id := b.acquire("jobs", bound)
		r := b.acquireOf("jobs")
		b.rest(shortGrace)
		token := b.grant(r, longLease)
		var again *request
		b.until("the acquire again, or an error", soon, func() bool {
			again = b.take(confirmation(r, token))
			return again != nil || b.answer(id) != nil
		})
		if b.happens(settleTime, func() bool { return b.answer(id) != nil }) {
			a := b.answer(id)
			b.check(!a.OK || a.UntilMS <= 0, "no lock until the node has confirmed it", "%s", a.describe())
			return
		}
		n.answerAll(confirms(r, token))
		again.reply(*confirms(r, token)(again))
		b.granted(id, token)
	}},
}

// lostInGrace checks that lock is lost before a grace that begins at start ends.
func (b *bench) lostInGrace(lock int, start time.Time) {
	b.lostBy(lock, start.Add(grace), "before the grace of "+grace.String()+" ends")
}

// confirmation matches the requests that attach the grant of acquire to their connection.
func confirmation(acquire *request, token uint64) match {
	return func(r *request) bool {
		return r.Op == wire.OpAcquire && r.Ticket == acquire.Ticket || r.Op == wire.OpExtend && r.Token == token
	}
}

// confirms returns the standing order of a node that still has the grant of acquire.
func confirms(acquire *request, token uint64) func(r *request) *wire.Reply {
	return func(r *request) *wire.Reply {
		if r.Op == wire.OpAcquire && r.Ticket == acquire.Ticket {
			return &wire.Reply{Status: wire.StatusGranted, Token: token, LeaseMS: acquire.LeaseMS}
		}
		return extendAll(r)
	}
}
