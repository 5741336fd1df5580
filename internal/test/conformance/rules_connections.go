package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// defaultOptions leave all of the client's settings at their defaults.
var defaultOptions = lines.Options{}

// longLease outlasts every script that does not wait for a lease to expire.
const longLease = 10 * time.Second

// authToken is the auth token that the suite gives to clients. The fake nodes accept any token.
const authToken = "conformance-only"

// connectionRules check that a client keeps one persistent connection per address, or two if it has
// a single address.
var connectionRules = []scenario{
	{1, "a single address: two connections to it", "", func(b *testbed) {
		n := b.startNodes(1)
		b.startClient(defaultOptions, n...)
		b.waitUntil("two connections", promptTimeout, func() bool { return len(n[0].openConns()) == 2 })
		b.sleep(promptTimeout / 3)
		b.check(len(n[0].acceptTimes()) == 2, "two connections and no more", "%d", len(n[0].acceptTimes()))
	}},
	{1, "several addresses: one connection to each", "", func(b *testbed) {
		n := b.startNodes(3)
		b.connectClient(defaultOptions, n...)
		b.sleep(promptTimeout / 3)
		for _, n := range n {
			b.check(len(n.acceptTimes()) == 1, "one connection to "+n.name, "%d", len(n.acceptTimes()))
		}
	}},
	{1, "the hello: version 1, owner, auth token and software", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(lines.Options{Owner: "web-1/4711", AuthToken: authToken}, n...)
		for _, c := range n[0].openConns() {
			h := c.hello
			good := h.Version == wire.Version && string(h.Owner) == "web-1/4711" && string(h.Auth) == authToken && len(h.Software) > 0
			b.check(good, `a hello with version 1, owner "web-1/4711", the auth token, and the client's software`, "%v", h)
		}
	}},
	{1, "one of two connections drops: acquires go on at the other at once", "one of the two is reset; three acquires must come within a second, and the other stays", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		gone := n[0].openConns()[0]
		stays := b.otherConn(gone)
		gone.reset()
		for i := range 3 {
			key := fmt.Sprint("jobs-", i)
			id := b.startAcquire(key)
			r := b.expectRequest("an acquire", promptTimeout/3, matchOpKey(wire.OpAcquire, key))
			b.expectGranted(id, b.grant(r, longLease))
		}
		b.check(!stays.isClosed(), "the other connection stays", "%v was ended by the client", stays)
	}},
	{1, "locks live on when their connection drops", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		id, token, r := b.acquireAndGrant("jobs", longLease)
		r.conn.reset()
		b.expectNotLost(id, time.Second)
		b.check(b.isHeld(id), "the lock counts as held", "held is false")
		done := b.startRelease(id)
		b.expectRelease("jobs", token).replyReleased()
		b.expectOK(done)
	}},
}

// connSelectionRules check that a client picks usable connections round-robin, and redials a lost
// one in the background.
var connSelectionRules = []scenario{
	{2, "round-robin over the usable connections", "of 8 acquires neither of two connections gets more than 5", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		count := map[*conn]int{}
		for i := range 8 {
			_, _, r := b.acquireAndGrant(fmt.Sprint("jobs-", i), longLease)
			count[r.conn]++
		}
		b.check(len(count) == 2 && slices.Max(requestCounts(count)) <= 5, "8 acquires spread over both connections", "%v", count)
	}},
	{2, "a standby is left out", "", func(b *testbed) {
		n := b.startNodes(3)
		b.connectClient(defaultOptions, n[1], n[0], n[2])
		for i := range 6 {
			_, _, r := b.acquireAndGrant(fmt.Sprint("jobs-", i), longLease)
			b.check(r.conn.node == n[0], "all acquires at the active, n1", "%v", r)
		}
	}},
	{2, "a lost connection: the first retry within 1.5 s", "", func(b *testbed) {
		n := b.startNodes(2)
		b.connectClient(defaultOptions, n...)
		n[1].openConns()[0].reset()
		b.waitUntil("a second connection to n2", 1500*time.Millisecond+timingSlack, func() bool { return len(n[1].acceptTimes()) >= 2 })
	}},
	{2, "a node that is down: a retry every 3 s, give or take 20 %", "", func(b *testbed) {
		n := b.startNodes(2)
		n[1].setAcceptMode(acceptAndReset)
		b.startClient(defaultOptions, n...)
		b.waitUntil("a connection to n2", promptTimeout, func() bool { return len(n[1].acceptTimes()) >= 1 })
		b.waitUntil("a third connection to n2", 6*time.Second+2*timingSlack, func() bool { return len(n[1].acceptTimes()) >= 3 })
		b.expectIntervals(n[1].acceptTimes()[1:3], 2400*time.Millisecond, 3600*time.Millisecond)
	}},
	{2, "retries are jittered", "", func(b *testbed) {
		n := b.startNodes(2)
		n[1].setAcceptMode(acceptAndReset)
		b.startClient(lines.Options{ReconnectMS: 400}, n...)
		const minSpread = 30 * time.Millisecond
		gaps, spread := b.measureRetries(n[1], 11, 1)
		if spread < minSpread {
			// With a jitter of 20 %, chance does that in 1.5 of 10,000 runs, and to the larger sample in
			// about one of 10^9. That drops a larger share, so noise passes for jitter less easily.
			gaps, spread = b.measureRetries(n[1], 30, 4)
		}
		b.check(spread >= minSpread, "gaps that vary by tens of milliseconds around 400 ms", "%v, which vary by %v", gaps, spread)
	}},
	{2, "a dial that is refused does not hold up the others", "", func(b *testbed) {
		n := b.startNodes(2)
		n[1].crash()
		b.startClient(defaultOptions, n[1], n[0])
		b.acquireAndGrant("jobs", longLease)
	}},
	{2, "a node that accepts and says nothing does not hold up the others", "", func(b *testbed) {
		n := b.startNodes(2)
		n[1].setAcceptMode(acceptAndIgnore)
		b.startClient(defaultOptions, n[1], n[0])
		b.acquireAndGrant("jobs", longLease)
	}},
}

// measureRetries waits for count gaps between retries of n. It drops that many outliers at each end,
// which a busy machine can cause, and returns the other gaps and their range.
func (b *testbed) measureRetries(n *node, count, outliers int) (gaps []time.Duration, spread time.Duration) {
	retries := count + 1
	limit := time.Duration(retries) * 600 * time.Millisecond
	b.waitUntil(fmt.Sprintf("%d retries of %s", retries, n.name), limit, func() bool { return len(n.acceptTimes()) > retries })
	gaps = intervals(n.acceptTimes()[1:])
	slices.Sort(gaps)
	gaps = gaps[outliers : len(gaps)-outliers]
	return gaps, gaps[len(gaps)-1] - gaps[0]
}

func requestCounts(count map[*conn]int) (v []int) {
	for _, n := range count {
		v = append(v, n)
	}
	return v
}

// intervals returns the durations between consecutive times.
func intervals(at []time.Time) (d []time.Duration) {
	for i := 1; i < len(at); i++ {
		d = append(d, at[i].Sub(at[i-1]).Round(time.Millisecond))
	}
	return d
}

// expectIntervals checks that the intervals between consecutive times are within the limits, with
// slack for a busy machine.
func (b *testbed) expectIntervals(at []time.Time, shortest, longest time.Duration) {
	for _, d := range intervals(at) {
		good := d >= shortest-timingSlack/4 && d <= longest+timingSlack
		b.check(good, fmt.Sprintf("%v to %v in between", shortest, longest), "%v", strings.Trim(fmt.Sprint(intervals(at)), "[]"))
	}
}
