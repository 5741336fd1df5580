package conformance

import (
	"fmt"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// shortLease is long enough for a busy machine and short enough to be waited for.
const shortLease = 1500 * time.Millisecond

// leaseRules: leases are watched on the client's own clock.
var leaseRules = []Rule{
	{7, "a lease that runs out: the holder is told without any packet, in time", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, _, r := b.lock("jobs", shortLease)
		for _, c := range n[0].welcomed() {
			c.freeze()
		}
		e := b.lost(id, shortLease+slack)
		after := e.at.Sub(r.at)
		good := after >= shortLease*3/4 && after <= shortLease+slack/2
		b.check(good, fmt.Sprintf("lost when a lease of %v ends", shortLease), "after %v", after.Round(time.Millisecond))
		b.check(!b.held(id), "the lock does not count as held", "held is true")
	}},
	{7, "a lock that is released in time is never reported lost", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", shortLease)
		done := b.release(id)
		b.releaseOf("jobs", token).released()
		b.ok(done)
		b.kept(id, shortLease+slack)
	}},
	{7, "a lost lock: its release says so", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, _, _ := b.lock("jobs", shortLease/3)
		n[0].answerAll(func(r *request) *wire.Reply { return &wire.Reply{Status: wire.StatusNone} })
		b.lost(id, soon)
		b.refused(b.release(id), soon, lines.ErrNotHeld, lines.ErrLost)
	}},
	{7, "a late grant counts from the sending of its acquire", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs", lease(6*time.Second))
		r := b.acquireOf("jobs")
		b.rest(1200 * time.Millisecond) // less than a third of the lease: no ping need come
		b.grantsLate(id, r, 6*time.Second)
	}},
	{7, "an acquire that waits: pings at least every third of its lease", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		b.acquire("jobs", lease(shortLease))
		r := b.acquireOf("jobs")
		b.rest(2 * shortLease)
		at := append([]time.Time{r.at}, pingsAfter(r)...)
		at = append(at, time.Now())
		b.gaps(at, 0, shortLease/3)
	}},
	{7, "a grant after waiting counts from the last request that was answered before", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs", lease(shortLease))
		r := b.acquireOf("jobs")
		b.rest(2 * shortLease)
		b.grantsLate(id, r, shortLease)
	}},
	{7, "a grant whose lease is over on arrival is not held", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		for _, c := range n[0].welcomed() {
			c.silence()
		}
		id := b.acquire("jobs", lease(500*time.Millisecond))
		r := b.acquireOf("jobs")
		b.rest(900 * time.Millisecond)
		token := b.grant(r, 500*time.Millisecond)
		a := b.answerWithin(id, soon)
		b.check(!a.OK || !b.held(id), "an error, or a lock that does not count as held", "%s", a.describe())
		if !a.OK {
			b.releaseOf("jobs", token).released()
		}
	}},
	{7, "L: the holder is told at once", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, r := b.lock("jobs", longLease)
		r.conn.push(wire.Reply{Op: wire.OpLost, Key: []byte("jobs"), Token: token, Reason: wire.ReasonForced})
		b.lost(id, soon)
		b.check(!b.held(id), "the lock does not count as held", "held is true")
	}},
	{7, "L in one packet with its grant is not missed", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		r := b.acquireOf("jobs")
		frames := encode(r, &wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 10_000})
		frames = wire.AppendReply(frames, &wire.Reply{Op: wire.OpLost, Key: r.Key, Token: 4000, Reason: wire.ReasonForced})
		r.conn.writeRaw(frames)
		b.granted(id, 4000)
		b.lost(id, soon)
	}},
}

// grantsLate grants r now and checks until when the client counts it as held: from
// the sending of the latest request of its connection that was answered before,
// its acquire among them. That was sent before it came, so the bound is exact.
func (b *bench) grantsLate(id int, r *request, d time.Duration) {
	base := r.conn.lastAnswered()
	if base.Before(r.at) {
		base = r.at
	}
	granted := time.Now()
	a := b.granted(id, b.grant(r, d))
	most := d - granted.Sub(base)
	least := most - slack - d/20
	seen := time.Duration(a.UntilMS) * time.Millisecond
	b.check(seen <= most && seen >= least, fmt.Sprintf("until_ms of %d to %d", least.Milliseconds(), most.Milliseconds()), "%s", a.describe())
}

// pingsAfter returns when pings came on the connection of r since then.
func pingsAfter(r *request) (at []time.Time) {
	for _, t := range r.conn.pingTimes() {
		if t.After(r.at) {
			at = append(at, t)
		}
	}
	return at
}

// extendRules: an extension moves the end of the lease.
var extendRules = []Rule{
	{7, "an extension counts from its sending, and moves the end", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", shortLease)
		longer := b.extend(id, 4*time.Second)
		r := b.arrives("an extension", soon, of(wire.OpExtend, "jobs"))
		b.check(r.Token == token && r.LeaseMS == 4000, fmt.Sprintf("an extension of token %d to 4,000 ms", token), "%v", r)
		b.rest(600 * time.Millisecond)
		r.reply(wire.Reply{Status: wire.StatusExtended, LeaseMS: 4000})
		a := b.ok(longer)
		b.check(a.UntilMS <= 3400 && a.UntilMS >= 2900, "until_ms of 2900 to 3400", "%s", a.describe())
		b.kept(id, shortLease)
	}},
	{7, "an extension whose connection drops is sent again", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		longer := b.extend(id, 20*time.Second)
		b.arrives("an extension", soon, of(wire.OpExtend, "jobs")).conn.cut()
		r := b.arrives("the extension again", soon, of(wire.OpExtend, "jobs"))
		b.check(r.Token == token && r.LeaseMS == 20_000, fmt.Sprintf("an extension of token %d to 20,000 ms", token), "%v", r)
		r.reply(wire.Reply{Status: wire.StatusExtended, LeaseMS: 20_000})
		b.ok(longer)
	}},
	{7, "an extension that is answered N: lost", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, _, _ := b.lock("jobs", longLease)
		longer := b.extend(id, longLease)
		b.arrives("an extension", soon, of(wire.OpExtend, "jobs")).reply(wire.Reply{Status: wire.StatusNone})
		b.refused(longer, soon, lines.ErrNotHeld, lines.ErrLost)
		b.lost(id, soon)
	}},
	{7, "auto-extension: at a third of the lease, as long as the lock is held", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		const d = 2 * shortLease
		id, token, first := b.lock("jobs", d, autoExtend)
		last := first.at
		for range 2 {
			r := b.arrives("an extension", d/3+slack, of(wire.OpExtend, "jobs"))
			after := r.at.Sub(last)
			good := r.Token == token && after >= d/5 && after <= d/3+slack
			b.check(good, fmt.Sprintf("an extension after a third of %v", d), "%v after %v", r, after.Round(time.Millisecond))
			r.reply(wire.Reply{Status: wire.StatusExtended, LeaseMS: uint32(d.Milliseconds())})
			last = r.at
		}
		b.kept(id, d/4)
		done := b.release(id)
		b.releaseOf("jobs", token).released()
		b.ok(done)
		b.none("no extension after the release", d/2, op(wire.OpExtend))
	}},
}
