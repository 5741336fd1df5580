package conformance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// plain is a client with its defaults.
var plain = lines.Options{}

// longLease outlasts every script that does not wait for its end.
const longLease = 10 * time.Second

// secret is the auth token that the suite gives to clients; its nodes take any.
const secret = "conformance-only"

// connectionRules: one persistent connection for each address, two for a single one.
var connectionRules = []Rule{
	{1, "a single address: two connections to it", func(b *bench) {
		n := b.nodes(1)
		b.client(plain, n...)
		b.until("two connections", soon, func() bool { return len(n[0].welcomed()) == 2 })
		b.rest(soon / 3)
		b.check(len(n[0].dials()) == 2, "two connections and no more", "%d", len(n[0].dials()))
	}},
	{1, "several addresses: one connection to each", func(b *bench) {
		n := b.nodes(3)
		b.connected(plain, n...)
		b.rest(soon / 3)
		for _, n := range n {
			b.check(len(n.dials()) == 1, "one connection to "+n.name, "%d", len(n.dials()))
		}
	}},
	{1, "the hello: version 1, owner, auth token and software", func(b *bench) {
		n := b.nodes(1)
		b.connected(lines.Options{Owner: "web-1/4711", AuthToken: secret}, n...)
		for _, c := range n[0].welcomed() {
			h := c.hello
			good := h.Version == wire.Version && string(h.Owner) == "web-1/4711" && string(h.Auth) == secret && len(h.Software) > 0
			b.check(good, `a hello with version 1, owner "web-1/4711", the auth token, and the client's software`, "%v", h)
		}
	}},
	{1, "one of two connections drops: acquires go on at the other at once", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		gone := n[0].welcomed()[0]
		stays := b.other(gone)
		gone.cut()
		for i := range 3 {
			key := fmt.Sprint("jobs-", i)
			id := b.acquire(key)
			r := b.arrives("an acquire", soon/3, of(wire.OpAcquire, key))
			b.granted(id, b.grant(r, longLease))
		}
		b.check(!stays.over(), "the other connection stays", "%v was ended by the client", stays)
	}},
	{1, "locks live on when their connection drops", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id, token, r := b.lock("jobs", longLease)
		r.conn.cut()
		b.kept(id, time.Second)
		b.check(b.held(id), "the lock counts as held", "held is false")
		done := b.release(id)
		b.releaseOf("jobs", token).released()
		b.ok(done)
	}},
}

// choiceRules: connections are chosen round-robin among the usable ones, and
// a lost one is dialled again in the background.
var choiceRules = []Rule{
	{2, "round-robin over the usable connections", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		count := map[*conn]int{}
		for i := range 8 {
			_, _, r := b.lock(fmt.Sprint("jobs-", i), longLease)
			count[r.conn]++
		}
		b.check(len(count) == 2 && slices.Max(values(count)) <= 5, "8 acquires spread over both connections", "%v", count)
	}},
	{2, "a standby is left out", func(b *bench) {
		n := b.nodes(3)
		b.connected(plain, n[1], n[0], n[2])
		for i := range 6 {
			_, _, r := b.lock(fmt.Sprint("jobs-", i), longLease)
			b.check(r.conn.node == n[0], "all acquires at the active, n1", "%v", r)
		}
	}},
	{2, "a lost connection: the first retry within 1.5 s", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		n[1].welcomed()[0].cut()
		b.until("a second connection to n2", 1500*time.Millisecond+slack, func() bool { return len(n[1].dials()) >= 2 })
	}},
	{2, "a node that is down: a retry every 3 s, give or take 20 %", func(b *bench) {
		n := b.nodes(2)
		n[1].greet(cuts)
		b.client(plain, n...)
		b.until("a third connection to n2", 6*time.Second+2*slack, func() bool { return len(n[1].dials()) >= 3 })
		b.gaps(n[1].dials()[1:3], 2400*time.Millisecond, 3600*time.Millisecond)
	}},
	{2, "retries are jittered", func(b *bench) {
		n := b.nodes(2)
		n[1].greet(cuts)
		b.client(lines.Options{ReconnectMS: 400}, n...)
		const retries = 12
		b.until("12 retries of n2", retries*600*time.Millisecond, func() bool { return len(n[1].dials()) > retries })
		gaps := differences(n[1].dials()[1:])
		slices.Sort(gaps)
		gaps = gaps[1 : len(gaps)-1] // a machine that is busy makes an outlier
		spread := gaps[len(gaps)-1] - gaps[0]
		b.check(spread >= 30*time.Millisecond, "gaps that vary by tens of milliseconds around 400 ms", "%v, which vary by %v", gaps, spread)
	}},
	{2, "a dial that is refused does not hold up the others", func(b *bench) {
		n := b.nodes(2)
		n[1].refuse()
		b.client(plain, n[1], n[0])
		b.lock("jobs", longLease)
	}},
	{2, "a node that accepts and says nothing does not hold up the others", func(b *bench) {
		n := b.nodes(2)
		n[1].greet(ignores)
		b.client(plain, n[1], n[0])
		b.lock("jobs", longLease)
	}},
}

func values(count map[*conn]int) (v []int) {
	for _, n := range count {
		v = append(v, n)
	}
	return v
}

// differences returns the times between neighbours.
func differences(at []time.Time) (d []time.Duration) {
	for i := 1; i < len(at); i++ {
		d = append(d, at[i].Sub(at[i-1]).Round(time.Millisecond))
	}
	return d
}

// gaps checks the times between neighbours, which the machine may draw out.
func (b *bench) gaps(at []time.Time, least, most time.Duration) {
	for _, d := range differences(at) {
		good := d >= least-slack/4 && d <= most+slack
		b.check(good, fmt.Sprintf("%v to %v in between", least, most), "%v", strings.Trim(fmt.Sprint(differences(at)), "[]"))
	}
}
