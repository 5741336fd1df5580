package conformance

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// dropRules: an acquire whose connection drops goes on elsewhere by itself.
var dropRules = []Rule{
	{5, "a fresh acquire has a ticket of its own, and no RETRY", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		seen := map[wire.Ticket]bool{}
		for i := range 5 {
			_, _, r := b.lock(fmt.Sprint("jobs-", i), longLease)
			good := r.Flags&wire.FlagRetry == 0 && !r.Ticket.IsZero() && !seen[r.Ticket]
			b.check(good, "a ticket that was not seen before, without RETRY", "%v", r)
			seen[r.Ticket] = true
		}
	}},
	{5, "mid-acquire drop: retried with the same ticket and RETRY", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		first.conn.cut()
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		b.granted(id, b.grant(again, longLease))
	}},
	{5, "a connection that the server closes mid-acquire: retried with ticket and RETRY", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		first.conn.halfClose()
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		b.granted(id, b.grant(again, longLease))
	}},
	{5, "a grant that breaks off in the middle: retried with ticket and RETRY", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		frame := encode(first, &wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 10_000})
		first.conn.writeRaw(frame[:len(frame)-4])
		b.undecided(id, settleTime)
		first.conn.halfClose()
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		again.reply(wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 9_000})
		b.granted(id, 4000)
	}},
	{5, "a try whose connection drops is repeated as a try", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs", wait(0))
		first := b.acquireOf("jobs")
		first.conn.cut()
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		b.check(again.Flags&wire.FlagTry != 0, "TRY again", "%v", again)
		again.reply(wire.Reply{Status: wire.StatusNotGranted})
		b.refused(id, soon, lines.ErrNotAcquired)
	}},
	{5, "a retry asks for the same lease, slots and mode", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		for i, with := range []func(c *lines.Command){
			func(c *lines.Command) { c.Slots = 5 },
			func(c *lines.Command) { c.Mode = lines.ModeShared },
			lease(1234 * time.Millisecond),
		} {
			key := fmt.Sprint("jobs-", i)
			id := b.acquire(key, with)
			first := b.acquireOf(key)
			first.conn.cut()
			again := b.acquireOf(key)
			same := again.Flags == first.Flags|wire.FlagRetry && again.Slots == first.Slots && again.LeaseMS == first.LeaseMS
			b.check(same, "the same with RETRY: "+first.Request.String(), "%v", again)
			b.granted(id, b.grant(again, longLease))
			b.until("two connections again", soon, func() bool { return len(n[0].welcomed()) == 2 })
			b.rest(settleTime)
		}
	}},
	{5, "the active dies mid-acquire: retried at the next, with ticket and RETRY", func(b *bench) {
		n := b.nodes(3)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		b.check(first.conn.node == n[0], "the acquire at n1", "%v", first)
		n[1].serve()
		n[2].answerAll(func(*request) *wire.Reply { a := moved(n[1]); return &a })
		n[0].refuse()
		again := b.arrives("the acquire at n2", 2*soon, of(wire.OpAcquire, "jobs"))
		b.repeats(again, first)
		b.granted(id, b.grant(again, longLease))
	}},
	{5, "a retried acquire waits for what is left of its wait", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs", wait(10*time.Second))
		first := b.acquireOf("jobs")
		b.rest(time.Second)
		first.conn.cut()
		again := b.acquireOf("jobs")
		b.check(again.WaitMS > 0 && again.WaitMS <= 9_000, "a wait of at most 9,000 ms", "%v", again)
		b.granted(id, b.grant(again, longLease))
	}},
	{5, "connections that drop at each try: an error after as many tries as there are connections", func(b *bench) {
		n := b.nodes(3)
		b.connected(lines.Options{ReconnectMS: 500}, n...)
		var tries atomic.Int64
		for _, n := range n {
			n.answerAll(func(r *request) *wire.Reply {
				tries.Add(1)
				r.conn.cutLocked() // a standing order is carried out under the mutex
				return &wire.Reply{Status: wire.StatusNotGranted}
			})
		}
		b.refused(b.acquire("jobs"), 15*time.Second, lines.ErrNoActive)
		b.check(tries.Load() >= 3 && tries.Load() <= 60, "3 tries at least, and an end", "%d", tries.Load())
	}},
	{5, "no node can be reached: an error, and not before each was tried", func(b *bench) {
		n := b.nodes(2)
		b.connected(lines.Options{ReconnectMS: 500}, n...)
		id := b.acquire("jobs")
		b.acquireOf("jobs")
		for _, n := range n {
			n.refuse()
		}
		b.refused(id, 15*time.Second, lines.ErrNoActive)
	}},
	{5, "patience: an acquire without bound goes on while no node can be reached", func(b *bench) {
		n := b.nodes(2)
		b.connected(lines.Options{ReconnectMS: 500, Patience: true}, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		for _, n := range n {
			n.refuse()
		}
		b.undecided(id, 8*time.Second)
		b.must(n[0].listen())
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		b.granted(id, b.grant(again, longLease))
	}},
}

// repeats checks that again is first, sent anew.
func (b *bench) repeats(again, first *request) {
	b.check(again.Ticket == first.Ticket, fmt.Sprintf("the ticket %x… again", first.Ticket[:4]), "%v", again)
	b.check(again.Flags&wire.FlagRetry != 0 && bytes.Equal(again.Key, first.Key), "RETRY", "%v", again)
	b.check(again.conn != first.conn, "another connection", "%v", again)
}
