package conformance

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/wire"
)

// Leases that an extension of a longLease asks for.
const (
	shorterLease = 8 * time.Second
	longerLease  = time.Minute
)

// orderingRules: a client counts on no lease that a delayed extension can shorten.
var orderingRules = []Rule{
	{9, "manual and automatic extensions are at-least if the node has the feature", func(b *bench) {
		n := b.nodes(2)
		n[0].offer(wire.FeatureOptions, grace) // the standby is an older node
		b.connected(plain, n...)
		id, _, _ := b.lock("manual", longLease)
		b.extend(id, longerLease)
		b.lock("automatic", shortLease, autoExtend)
		for _, key := range []string{"manual", "automatic"} {
			r := b.extensionOf(key)
			b.check(r.Options == wire.OptionAtLeast, "an at-least extension", "%v", r)
			r.reply(*extendAll(r))
		}
	}},
	{9, "a shortening is plain, and lowers the end when it is sent", func(b *bench) {
		b.upgraded(plain, grace)
		id, _, _ := b.lock("jobs", longLease)
		const d = 500 * time.Millisecond
		b.extend(id, d)
		r := b.extensionOf("jobs")
		b.check(r.Options == 0, "an extension without options", "%v", r)
		b.lostBy(id, r.at.Add(d+slack), "when the shorter lease ends")
	}},
	{9, "a shortening whose connection drops limits later extensions", func(b *bench) {
		n := b.upgraded(plain, grace)
		id, _, _ := b.lock("jobs", longLease)
		b.dropShortening(n, id, shorterLease)
		b.limited(b.extend(id, longerLease), shorterLease)
	}},
	{9, "a shortening in flight limits an extension that overtakes it", func(b *bench) {
		b.overtake(shorterLease, longerLease)
	}},
	{9, "a shortening limits an earlier extension that is answered after it", func(b *bench) {
		b.overtake(longerLease, shorterLease)
	}},
	{9, "any unanswered extension at an older node limits later ones", func(b *bench) {
		n := b.nodes(2)
		n[0].offer(wire.FeatureOptions, grace)
		b.connected(plain, n...)
		id, _, _ := b.lock("jobs", longLease)
		n[1].serve()
		n[0].answerAll(func(*request) *wire.Reply { a := moved(n[1]); return &a })
		n[1].answerAll(denyExcept("jobs"))
		first := b.extend(id, 2*longLease)
		b.extensionOf("jobs")
		n[0].answerAll(extendAll)
		n[1].refuse()
		b.ok(first)
		b.limited(b.extend(id, longerLease), 2*longLease)
	}},
	{9, "automatic extension keeps a lock whose extensions are limited", func(b *bench) {
		n := b.upgraded(plain, grace)
		id, _, _ := b.lock("jobs", longLease, autoExtend)
		b.dropShortening(n, id, shortLease)
		b.ok(b.extend(id, longerLease))
		b.kept(id, shortLease+slack)
	}},
	{9, "automatic extension retries an error about every 200 ms", func(b *bench) {
		b.upgraded(plain, grace)
		b.lock("jobs", 2*shortLease, autoExtend)
		first := b.extensionOf("jobs")
		r := first
		for range 4 {
			r.reply(refusal(wire.CodeUnavailable, "for now"))
			r = b.extensionOf("jobs")
		}
		r.reply(*extendAll(r))
		took := r.at.Sub(first.at)
		good := took >= 400*time.Millisecond && took <= 1600*time.Millisecond
		b.check(good, "4 retries in 0.4 to 1.6 s", "in %v", took.Round(time.Millisecond))
	}},
}

// extensionOf waits for an extension of key.
func (b *bench) extensionOf(key string) *request {
	return b.arrives(fmt.Sprintf("an extension of %q", key), soon, of(wire.OpExtend, key))
}

// extendAll is a standing order that grants every extension, and denies the rest.
func extendAll(r *request) *wire.Reply {
	if r.Op != wire.OpExtend {
		return denial(r)
	}
	return &wire.Reply{Status: wire.StatusExtended, LeaseMS: cmp.Or(r.LeaseMS, defaultLeaseMS)}
}

// dropShortening shortens the lock on "jobs" to d and drops the connection of the first
// try, which a real node might still execute. From then on n grants every extension.
func (b *bench) dropShortening(n *node, lock int, d time.Duration) {
	done := b.extend(lock, d)
	r := b.extensionOf("jobs")
	n.answerAll(extendAll)
	r.conn.cut()
	b.ok(done)
}

// limited checks that the extension id succeeds and counts for no more than limit.
func (b *bench) limited(id int, limit time.Duration) {
	a, most := b.ok(id), limit.Milliseconds()
	b.check(a.UntilMS <= most, fmt.Sprintf("until_ms of at most %d", most), "%s", a.describe())
}

// overtake extends a lock twice, and answers the second extension before the first.
// Either may have been executed last, so both count for the shorter lease only.
func (b *bench) overtake(first, second time.Duration) {
	n := b.upgraded(plain, grace)
	id, _, _ := b.lock("jobs", longLease)
	early := b.extend(id, first)
	r := b.extensionOf("jobs")
	var repeated atomic.Bool
	n.answerAll(func(again *request) *wire.Reply {
		if again.LeaseMS == r.LeaseMS {
			repeated.Store(true)
		}
		return extendAll(again)
	})
	late := b.extend(id, second)
	overtaken := b.happens(2*slack, func() bool { return b.answer(late) != nil })
	r.reply(*extendAll(r))
	b.ok(early)
	b.ok(late)
	switch {
	case !overtaken: // a client may send one extension at a time
		b.limited(late, second)
	case first < second:
		b.limited(late, first)
	case !repeated.Load(): // a repeat that follows the shortening's response counts in full
		b.limited(early, second)
	}
}
