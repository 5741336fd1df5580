package main

import (
	"time"

	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// outageRules check that a waiter keeps its queue position for as long as the nodes do, that a try does
// not wait in vain, and that a wrong address is still noticed.
var outageRules = []scenario{
	{22, "a wait that has reached a queue outlasts a reboot", "the node is down for 9 s; a limit or a cancel still ends a wait", func(b *testbed) {
		n := b.startNodes(1)[0]
		b.connectClient(lines.Options{ReconnectMS: 500}, n)
		waiters := b.startWaiters()
		cancelled, short := b.startAcquire("cancelled"), b.startAcquire("short", withWait(8*time.Second))
		b.expectAcquire("cancelled")
		b.expectAcquire("short")
		n.crash()
		b.expectPending(short, 8*time.Second-2*timingSlack)
		b.expectError(short, 3*timingSlack, lines.ErrNotAcquired, lines.ErrNoActive)
		b.sleep(time.Second)
		b.cancelAcquire(cancelled)
		b.expectError(cancelled, promptTimeout, lines.ErrCancelled)
		b.mustSucceed(n.restart())
		b.expectWaitersBack(waiters)
	}},
	{22, "a wait that has reached a queue outlasts a time without an active node", "for 11 s", func(b *testbed) {
		n := b.startNodes(1)[0]
		b.connectClient(defaultOptions, n)
		waiters := b.startWaiters()
		n.loseQuorum()
		for _, w := range waiters {
			w.request.reply(wire.Reply{Status: wire.StatusMoved})
		}
		b.expectPending(waiters[1].id, 11*time.Second)
		n.regainQuorum()
		b.expectWaitersBack(waiters)
	}},
	{22, "a try fails fast while the node is down", knownOutageLimits, func(b *testbed) {
		n := b.startNodes(1)[0]
		b.checkTriesInOutage(n, n.crash, func() { b.mustSucceed(n.restart()) })
	}},
	{22, "a try fails fast while no node is active", knownOutageLimits, func(b *testbed) {
		n := b.startNodes(1)[0]
		b.checkTriesInOutage(n, func() {
			n.loseQuorum()
			for _, c := range n.openConns() {
				c.push(wire.Reply{Op: wire.OpMoved})
			}
		}, n.regainQuorum)
	}},
	{22, "a try fails fast while connection attempts hang", knownOutageLimits, func(b *testbed) {
		n := b.startNodes(1)[0]
		b.checkTriesInOutage(n, func() {
			n.setAcceptMode(acceptAndFreeze)
			for _, c := range n.openConns() {
				c.reset()
			}
		}, func() {
			n.setAcceptMode(acceptAndWelcome)
			b.sleep(time.Second) // a try may join an attempt that has only just begun
		})
	}},
	{22, "a try outlasts the loss of a node that was only named as active", "for 2 s, 6 s after the switchover to it", func(b *testbed) {
		n := b.startNodes(2)
		b.connectClient(defaultOptions, n...)
		n[1].becomeActive()
		n[0].loseQuorum()
		for _, c := range n[0].openConns() {
			c.push(wire.Reply{Op: wire.OpMoved, Addr: []byte(n[1].addr), Node: []byte(n[1].name)})
		}
		b.sleep(6 * time.Second)
		n[1].crash()
		b.sleep(settleDelay)
		b.expectPending(b.startAcquire("failover", withWait(0)), 2*time.Second)
	}},
	{22, "an unlimited wait that has never reached a node fails", "no-active within 15 s", func(b *testbed) {
		n := b.startNodes(1)[0]
		n.crash()
		b.startClient(defaultOptions, n)
		b.expectError(b.startAcquire("jobs"), 15*time.Second, lines.ErrNoActive)
	}},
}

// waiter is an acquire that has reached the queue.
type waiter struct {
	id      int
	request *request
}

// startWaiters starts an unlimited wait, and one with a limit that no rule reaches.
func (b *testbed) startWaiters() []waiter {
	return []waiter{
		{b.startAcquire("unlimited"), b.expectAcquire("unlimited")},
		{b.startAcquire("limited", withWait(time.Hour)), b.expectAcquire("limited")},
	}
}

// expectWaitersBack checks that each waiter repeats its request, and grants it.
func (b *testbed) expectWaitersBack(waiters []waiter) {
	for _, w := range waiters {
		again := b.expectAcquire(string(w.request.Key))
		b.check(again.Ticket == w.request.Ticket && again.Flags&wire.FlagRetry != 0, "the same ticket, with RETRY", "%v", again)
		b.expectGranted(w.id, b.grant(again, longLease))
	}
}

// loseQuorum makes n a standby that knows no active node.
func (n *node) loseQuorum() {
	n.setRole(wire.RoleStandby, nil)
	n.setAutoReply(func(*request) *wire.Reply { return &wire.Reply{Status: wire.StatusMoved} })
}

func (n *node) regainQuorum() {
	n.becomeActive()
	n.setAutoReply(nil)
}

const knownOutageLimits = "within 1 s, 6 s after the loss; the first try after the outage succeeds, and a try outlasts the next loss for 2 s"

// checkTriesInOutage checks tries during and after the outages that begin and end cause.
func (b *testbed) checkTriesInOutage(n *node, begin, end func()) {
	b.connectClient(defaultOptions, n)
	begin()
	b.sleep(6 * time.Second)
	for range 3 {
		b.expectError(b.startAcquire("during", withWait(0)), time.Second+timingSlack, lines.ErrNoActive)
	}
	end()
	b.acquireAndGrant("after", longLease, withWait(0))

	begin()
	b.sleep(settleDelay)
	id := b.startAcquire("failover", withWait(0))
	b.expectPending(id, 2*time.Second)
}
