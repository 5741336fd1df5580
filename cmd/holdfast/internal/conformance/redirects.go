package conformance

import (
	"fmt"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// redirectRules: M moves a request to the named address, and the active is remembered.
var redirectRules = []Rule{
	{4, "M: the acquire goes to the named address, with its ticket", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n[0])
		n[1].serve()
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		// While it dials, a client may ask here again.
		n[0].answerAll(func(*request) *wire.Reply { a := moved(n[1]); return &a })
		first.reply(moved(n[1]))
		again := b.acquireOf("jobs")
		b.check(again.conn.node == n[1] && again.Ticket == first.Ticket, "the acquire at n2, with the same ticket", "%v after %v", again, first)
		b.granted(id, b.grant(again, longLease))
	}},
	{4, "the active is remembered: one redirect, not one for each call", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		n[1].serve()
		b.redirected(n[0], n[1])
		for i := range 6 {
			_, _, r := b.lock(fmt.Sprint("jobs-", i), longLease)
			b.check(r.conn.node == n[1], "all further acquires at n2", "%v", r)
		}
		b.none("no further acquire at n1", settleTime, func(r *request) bool { return r.conn.node == n[0] })
	}},
	{4, "a release and an extension follow M too", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		id, token, _ := b.lock("jobs", longLease)
		n[1].serve()
		longer := b.extend(id, 20*time.Second)
		b.arrives("the extension at n1", soon, op(wire.OpExtend)).reply(moved(n[1]))
		r := b.arrives("the extension at n2", soon, op(wire.OpExtend))
		b.check(r.conn.node == n[1] && r.Token == token, "the extension at n2", "%v", r)
		r.reply(wire.Reply{Status: wire.StatusExtended, LeaseMS: 20_000})
		b.ok(longer)

		n[0].serve()
		done := b.release(id)
		b.releaseOf("jobs", token).reply(moved(n[0]))
		r = b.releaseOf("jobs", token)
		b.check(r.conn.node == n[0], "the release at n1", "%v", r)
		r.released()
		b.ok(done)
	}},
	{4, "redirects in a circle: after 3 hops a pause", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		arrivals := make(chan time.Time, 4096)
		for i := range n {
			n[i].answerAll(circle(arrivals, n[1-i]))
		}
		id := b.acquire("jobs")
		b.undecided(id, time.Second)
		n[0].answerAll(nil)
		n[0].serve()
		b.granted(id, b.grant(b.acquireOf("jobs"), longLease))

		var at []time.Time
		for len(arrivals) > 0 {
			at = append(at, <-arrivals)
		}
		inRow := 1
		for i, gap := range differences(at) {
			if inRow++; gap >= 20*time.Millisecond {
				inRow = 1
			}
			b.check(inRow <= 4, "at most 4 requests without a pause of 20 ms", "%d; gaps: %v", inRow, differences(at[:min(i+8, len(at))]))
		}
		b.check(len(at) >= 4, "the circle is tried until it ends", "%d requests", len(at))
	}},
	{4, "an M that names its own node: asked again, after pauses", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		arrivals := make(chan time.Time, 4096)
		n[0].answerAll(circle(arrivals, n[0]))
		id := b.acquire("jobs")
		b.undecided(id, time.Second)
		n[0].answerAll(nil)
		b.granted(id, b.grant(b.acquireOf("jobs"), longLease))
		b.check(len(arrivals) >= 2 && len(arrivals) <= 160, "2 to 160 requests in a second", "%d", len(arrivals))
	}},
	{4, "an M that names a configured address which is not connected: dialled at once", func(b *bench) {
		n := b.nodes(2)
		n[1].greet(cuts)
		b.client(lines.Options{ReconnectMS: 20_000}, n...)
		b.until("an attempt at n2", soon, func() bool { return len(n[1].dials()) > 0 })
		b.until("a connection to n1", soon, func() bool { return len(n[0].welcomed()) > 0 })
		n[1].greet(welcomes)
		n[1].serve()
		n[0].answerAll(func(*request) *wire.Reply { a := moved(n[1]); return &a })
		id := b.acquire("jobs")
		r := b.acquireOf("jobs")
		b.granted(id, b.grant(r, longLease))
	}},
	{4, "an M that names no good address: back to the list", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		for i, addr := range []string{"nowhere", "127.0.0.1:99999", ":", strings.Repeat("a", 400) + ":1"} {
			key := fmt.Sprint("jobs-", i)
			id := b.acquire(key)
			b.acquireOf(key).reply(wire.Reply{Status: wire.StatusMoved, Addr: []byte(addr), Node: []byte("n9")})
			b.granted(id, b.grant(b.acquireOf(key), longLease))
		}
	}},
	{4, "an M that names an address which can't be dialled: back to the list", func(b *bench) {
		n := b.nodes(3)
		b.connected(plain, n[:2]...)
		n[2].refuse()
		n[0].answerAll(func(*request) *wire.Reply { a := moved(n[2]); return &a })
		n[1].serve()
		id := b.acquire("jobs")
		r := b.arrives("the acquire at n2", 2*soon, of(wire.OpAcquire, "jobs"))
		b.check(r.conn.node == n[1], "the acquire at n2", "%v", r)
		b.granted(id, b.grant(r, longLease))
	}},
	{4, "an M that names a node behind a load balancer: the configured address is dialled again", func(b *bench) {
		n := b.nodes(3)
		b.connected(plain, n[0])
		n[1].serve()
		n[2].refuse() // the address that n2 advertises
		n[0].balanceTo(n[1])
		n[0].answerAll(func(*request) *wire.Reply {
			return &wire.Reply{Status: wire.StatusMoved, Addr: []byte(n[2].addr), Node: []byte(n[1].name)}
		})
		id := b.acquire("jobs")
		r := b.arrives("the acquire at n2", 2*soon, of(wire.OpAcquire, "jobs"))
		b.granted(id, b.grant(r, longLease))
	}},
	{4, "an M without address: asked again, after pauses", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		arrivals := make(chan time.Time, 4096)
		n[0].answerAll(circle(arrivals, nil))
		id := b.acquire("jobs")
		b.undecided(id, time.Second)
		count := len(arrivals)
		n[0].answerAll(nil)
		b.granted(id, b.grant(b.acquireOf("jobs"), longLease))
		b.check(count >= 2 && count <= 80, "2 to 80 requests in a second", "%d", count)
	}},
	{4, "an M that is pushed moves a client that asks nothing", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		n[0].welcomed()[0].push(wire.Reply{Op: wire.OpMoved, Addr: []byte(n[1].addr), Node: []byte(n[1].name)})
		n[1].serve()
		b.rest(settleTime)
		_, _, r := b.lock("jobs", longLease)
		b.check(r.conn.node == n[1], "the acquire at n2 and nowhere else", "%v", r)
	}},
	{4, "of two addresses of a node the configured one is taken", func(b *bench) {
		n := b.nodes(3)
		b.connected(plain, n[:2]...)
		n[1].serve()
		id := b.acquire("jobs")
		b.acquireOf("jobs").reply(wire.Reply{Status: wire.StatusMoved, Addr: []byte(n[2].addr), Node: []byte("n2")})
		r := b.acquireOf("jobs")
		b.check(r.conn.node == n[1], "the acquire at the configured address of n2", "%v", r)
		b.granted(id, b.grant(r, longLease))
		b.check(len(n[2].dials()) == 0, "no connection to the other address", "%d", len(n[2].dials()))
	}},
	{4, "follow configured: no other address is dialled", func(b *bench) {
		n := b.nodes(2)
		b.connected(lines.Options{Follow: lines.FollowConfigured}, n[0])
		n[1].serve()
		n[0].answerAll(func(*request) *wire.Reply { a := moved(n[1]); return &a })
		id := b.acquire("jobs", wait(1500*time.Millisecond))
		b.refused(id, 2*soon, lines.ErrNotAcquired, lines.ErrNoActive)
		b.check(len(n[1].dials()) == 0, "no connection to n2", "%d", len(n[1].dials()))
	}},
	{4, "unavailable (error 6) is asked again", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		for range 3 {
			b.acquireOf("jobs").reply(refusal(wire.CodeUnavailable, "for now"))
		}
		b.granted(id, b.grant(b.acquireOf("jobs"), longLease))
	}},
}

// circle is a standing order that sends acquires on and notes when they came.
func circle(arrivals chan<- time.Time, to *node) func(r *request) *wire.Reply {
	return func(r *request) *wire.Reply {
		select {
		case arrivals <- r.at:
		default: // a client without pauses; enough is known
		}
		a := moved(to)
		return &a
	}
}

// redirected has from answer one acquire with M, and to grant it.
func (b *bench) redirected(from, to *node) {
	id := b.acquire("redirected")
	r := b.acquireOf("redirected")
	b.check(r.conn.node == from, "the acquire at "+from.name, "%v", r)
	r.reply(moved(to))
	r = b.acquireOf("redirected")
	b.check(r.conn.node == to, "the acquire at "+to.name, "%v", r)
	b.granted(id, b.grant(r, longLease))
}
