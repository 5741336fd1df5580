package conformance

import (
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// pinging is a client that notices a dead connection within 0.8 s.
var pinging = lines.Options{PingMS: 400, PingTimeoutMS: 400, ReconnectMS: 500}

// pingRules: pings find connections that stand and lead nowhere.
var pingRules = []Rule{
	{8, "silence: every connection is pinged at the interval", func(b *bench) {
		n := b.nodes(2)
		b.connected(pinging, n...)
		b.rest(1600 * time.Millisecond)
		for _, n := range n {
			pings := n.welcomed()
			b.check(len(pings) == 1, "the connection stands", "%d connections to %s", len(pings), n.name)
			count := len(pings[0].pingTimes())
			b.check(count >= 2 && count <= 12, "a ping of "+n.name+" about every 400 ms", "%d in 1.6 s", count)
		}
	}},
	{8, "a half-open connection is found, and replaced", func(b *bench) {
		n := b.nodes(2)
		b.connected(pinging, n...)
		dead := n[1].welcomed()[0]
		dead.freeze()
		b.until("the client ends the silent connection", soon, dead.over)
		b.until("and makes a new one", soon, func() bool { return len(n[1].welcomed()) == 1 })
	}},
	{8, "half-open mid-acquire: retried with the same ticket and RETRY", func(b *bench) {
		n := b.nodes(1)
		b.connected(pinging, n...)
		id := b.acquire("jobs")
		first := b.acquireOf("jobs")
		first.conn.freeze()
		again := b.acquireOf("jobs")
		b.repeats(again, first)
		b.granted(id, b.grant(again, longLease))
	}},
	{8, "half-open at a release: sent again elsewhere", func(b *bench) {
		n := b.nodes(1)
		b.connected(pinging, n...)
		id, token, _ := b.lock("jobs", longLease)
		for _, c := range n[0].welcomed() {
			c.freeze()
		}
		done := b.release(id)
		again := b.arrives("the release, on a new connection", 5*time.Second, of(wire.OpRelease, "jobs"))
		b.check(again.Token == token, "the same token", "%v", again)
		again.reply(wire.Reply{Status: wire.StatusNone})
		b.ok(done)
	}},
	{8, "other traffic does not hide a connection that answers nothing", func(b *bench) {
		n := b.nodes(2)
		b.connected(pinging, n...)
		dead := n[0].welcomed()[0]
		dead.freeze()
		for i := range 3 {
			b.acquire("jobs", wait(time.Duration(10+i)*time.Second))
			b.rest(250 * time.Millisecond)
		}
		b.until("the client ends the silent connection", soon, dead.over)
	}},
}
