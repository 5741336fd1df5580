package main

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// dropRules check that a client retries an acquire on another connection when its connection drops.
var dropRules = []scenario{
	{5, "a fresh acquire has a ticket of its own, and no RETRY", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		seen := map[wire.Ticket]bool{}
		for i := range 5 {
			_, _, r := b.acquireAndGrant(fmt.Sprint("jobs-", i), longLease)
			good := r.Flags&wire.FlagRetry == 0 && !r.Ticket.IsZero() && !seen[r.Ticket]
			b.check(good, "a ticket that was not seen before, without RETRY", "%v", r)
			seen[r.Ticket] = true
		}
	}},
	{5, "mid-acquire drop: retried with the same ticket and RETRY", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		id := b.startAcquire("jobs")
		first := b.expectAcquire("jobs")
		first.conn.reset()
		again := b.expectAcquire("jobs")
		b.expectRetryOf(again, first)
		b.expectGranted(id, b.grant(again, longLease))
	}},
	{5, "a connection that the server closes mid-acquire: retried with ticket and RETRY", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		id := b.startAcquire("jobs")
		first := b.expectAcquire("jobs")
		first.conn.halfClose()
		again := b.expectAcquire("jobs")
		b.expectRetryOf(again, first)
		b.expectGranted(id, b.grant(again, longLease))
	}},
	{5, "a grant that breaks off in the middle: retried with ticket and RETRY", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		id := b.startAcquire("jobs")
		first := b.expectAcquire("jobs")
		frame := encodeReply(first, &wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 10_000})
		first.conn.writeRaw(frame[:len(frame)-4])
		b.expectPending(id, settleDelay)
		first.conn.halfClose()
		again := b.expectAcquire("jobs")
		b.expectRetryOf(again, first)
		again.reply(wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 9_000})
		b.expectGranted(id, 4000)
	}},
	{5, "a try whose connection drops is repeated as a try", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		id := b.startAcquire("jobs", withWait(0))
		first := b.expectAcquire("jobs")
		first.conn.reset()
		again := b.expectAcquire("jobs")
		b.expectRetryOf(again, first)
		b.check(again.Flags&wire.FlagTry != 0, "TRY again", "%v", again)
		again.reply(wire.Reply{Status: wire.StatusNotGranted})
		b.expectError(id, promptTimeout, lines.ErrNotAcquired)
	}},
	{5, "a retry asks for the same lease, slots and mode", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		for i, with := range []func(c *lines.Command){
			func(c *lines.Command) { c.Slots = 5 },
			func(c *lines.Command) { c.Mode = lines.ModeShared },
			withLease(1234 * time.Millisecond),
		} {
			key := fmt.Sprint("jobs-", i)
			id := b.startAcquire(key, with)
			first := b.expectAcquire(key)
			first.conn.reset()
			again := b.expectAcquire(key)
			same := again.Flags == first.Flags|wire.FlagRetry && again.Slots == first.Slots && again.LeaseMS == first.LeaseMS
			b.check(same, "the same with RETRY: "+first.Request.String(), "%v", again)
			b.expectGranted(id, b.grant(again, longLease))
			b.waitUntil("two connections again", promptTimeout, func() bool { return len(n[0].openConns()) == 2 })
			b.sleep(settleDelay)
		}
	}},
	{5, "the active dies mid-acquire: retried at the next, with ticket and RETRY", "", func(b *testbed) {
		n := b.startNodes(3)
		b.connectClient(defaultOptions, n...)
		id := b.startAcquire("jobs")
		first := b.expectAcquire("jobs")
		b.check(first.conn.node == n[0], "the acquire at n1", "%v", first)
		n[1].becomeActive()
		n[2].setAutoReply(func(*request) *wire.Reply { a := movedReply(n[1]); return &a })
		n[0].crash()
		again := b.expectRequest("the acquire at n2", 2*promptTimeout, matchOpKey(wire.OpAcquire, "jobs"))
		b.expectRetryOf(again, first)
		b.expectGranted(id, b.grant(again, longLease))
	}},
	{5, "a retried acquire waits for what is left of its wait", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		id := b.startAcquire("jobs", withWait(10*time.Second))
		first := b.expectAcquire("jobs")
		b.sleep(time.Second)
		first.conn.reset()
		again := b.expectAcquire("jobs")
		b.check(again.WaitMS > 0 && again.WaitMS <= 9_000, "a wait of at most 9,000 ms", "%v", again)
		b.expectGranted(id, b.grant(again, longLease))
	}},
	{5, "connections that drop at each try: an error after as many tries as there are connections", "three nodes reset each connection that tries a key; no-active after 3 tries at least", func(b *testbed) {
		n := b.startNodes(3)
		b.connectClient(lines.Options{ReconnectMS: 500}, n...)
		var tries atomic.Int64
		for _, n := range n {
			n.setAutoReply(func(r *request) *wire.Reply {
				tries.Add(1)
				r.conn.resetLocked() // auto-reply functions run under the mutex
				return &wire.Reply{Status: wire.StatusNotGranted}
			})
		}
		b.expectError(b.startAcquire("jobs", withWait(0)), 15*time.Second, lines.ErrNoActive)
		b.check(tries.Load() >= 3 && tries.Load() <= 60, "3 tries at least, and an end", "%d", tries.Load())
	}},
	{5, "no node can be reached: an error, and not before each was tried", "all nodes refuse dials during a try; no-active within 15 s", func(b *testbed) {
		n := b.startNodes(2)
		b.connectClient(lines.Options{ReconnectMS: 500}, n...)
		id := b.startAcquire("jobs", withWait(0))
		b.expectAcquire("jobs")
		for _, n := range n {
			n.crash()
		}
		b.expectError(id, 15*time.Second, lines.ErrNoActive)
	}},
	{5, "patience: an acquire without bound goes on while no node can be reached", "all nodes are down for its first 8 s", func(b *testbed) {
		n := b.startNodes(2)
		for _, n := range n {
			n.crash()
		}
		b.startClient(lines.Options{ReconnectMS: 500, Patience: true}, n...)
		id := b.startAcquire("jobs")
		b.expectPending(id, 8*time.Second)
		b.mustSucceed(n[0].restart())
		b.expectGranted(id, b.grant(b.expectAcquire("jobs"), longLease))
	}},
}

// expectRetryOf checks that again repeats first on another connection, with the same ticket and the
// RETRY flag.
func (b *testbed) expectRetryOf(again, first *request) {
	b.check(again.Ticket == first.Ticket, fmt.Sprintf("the ticket %x… again", first.Ticket[:4]), "%v", again)
	b.check(again.Flags&wire.FlagRetry != 0 && bytes.Equal(again.Key, first.Key), "RETRY", "%v", again)
	b.check(again.conn != first.conn, "another connection", "%v", again)
}
