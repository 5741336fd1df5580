package conformance

import (
	"bytes"
	"fmt"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// matchingRules: requests are pipelined, and replies in any order find theirs.
var matchingRules = []Rule{
	{3, "requests are sent without waiting for answers", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		b.several(12)
	}},
	{3, "replies in another order find their requests", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		ids, requests := b.several(12)
		tokens := make([]uint64, len(ids))
		for i := len(ids) - 1; i >= 0; i-- {
			tokens[i] = b.grant(requests[i], longLease)
		}
		for i, id := range ids {
			b.granted(id, tokens[i])
		}
	}},
	{3, "two acquires of one key: a later one may be answered first", func(b *bench) {
		n := b.nodes(2) // so that both are on the one connection to the active
		b.connected(plain, n...)
		patient := b.acquire("jobs", lease(20*time.Second))
		first := b.acquireOf("jobs")
		short := b.acquire("jobs", lease(longLease), wait(time.Minute))
		second := b.acquireOf("jobs")
		if second.ID == 0 { // ordered mode: the server never does this
			first, second = second, first
			patient, short = short, patient
		}
		second.reply(wire.Reply{Status: wire.StatusNotGranted})
		b.refused(short, soon, lines.ErrNotAcquired)
		b.granted(patient, b.grant(first, longLease))
	}},
	{3, "a T that is delayed past a later acquire of its key answers the earlier one", func(b *bench) {
		n := b.nodes(2)
		b.connected(plain, n...)
		earlier := b.acquire("jobs")
		first := b.acquireOf("jobs")
		b.cancel(earlier)
		c := b.cancelOf(first)
		later := b.acquire("jobs")
		second := b.acquireOf("jobs")
		first.reply(wire.Reply{Status: wire.StatusNotGranted})
		c.reply(wire.Reply{Status: wire.StatusNone})
		b.refused(earlier, soon, lines.ErrCancelled)
		b.undecided(later, settleTime)
		b.granted(later, b.grant(second, longLease))
	}},
	{3, "an acquire says on the wire what its caller asked for", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		for i, c := range []struct {
			with func(c *lines.Command)
			want string
			good func(r *request) bool
		}{
			{wait(0), "TRY", func(r *request) bool { return r.Flags == wire.FlagTry }},
			{wait(5 * time.Second), "wait=5000ms", func(r *request) bool {
				return r.Flags == 0 && r.WaitMS > 4500 && r.WaitMS <= 5000
			}},
			{lease(1234 * time.Millisecond), "lease=1234ms wait=0ms", func(r *request) bool {
				return r.Flags == 0 && r.WaitMS == 0 && r.LeaseMS == 1234
			}},
			{func(c *lines.Command) { c.Slots = 5 }, "slots=5", func(r *request) bool { return r.Slots == 5 }},
			{func(c *lines.Command) { c.Mode = lines.ModeShared }, "SHARED", func(r *request) bool {
				return r.Flags == wire.FlagShared && r.Slots <= 1
			}},
			{bound, "BOUND", func(r *request) bool { return r.Flags == wire.FlagBound }},
		} {
			key := fmt.Sprint("jobs-", i)
			id := b.acquire(key, c.with)
			r := b.acquireOf(key)
			b.check(c.good(r), "an acquire with "+c.want, "%v", r)
			b.granted(id, b.grant(r, longLease))
		}
	}},
	{3, "a taken key at a try: not acquired", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs", wait(0))
		b.acquireOf("jobs").reply(wire.Reply{Status: wire.StatusNotGranted})
		b.refused(id, soon, lines.ErrNotAcquired)
	}},
	{3, "an acquire that the server withdraws: not acquired", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		b.acquireOf("jobs").reply(wire.Reply{Status: wire.StatusCancelled})
		b.refused(id, soon, lines.ErrNotAcquired)
	}},
	{3, "nodes that refuse the auth token: unauthorized", func(b *bench) {
		n := b.nodes(2)
		for _, n := range n {
			n.greet(denies)
		}
		b.client(lines.Options{AuthToken: secret}, n...)
		b.refused(b.acquire("jobs"), soon, lines.ErrUnauthorized)
	}},
	{3, "errors of the server reach the caller", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		for _, c := range []struct {
			code wire.Code
			word string
		}{
			{wire.CodeNotAllowed, lines.ErrUnauthorized}, {wire.CodeBadArgument, lines.ErrServer},
			{wire.CodeLimit, lines.ErrServer}, {wire.CodeMismatch, lines.ErrMismatch},
			{wire.CodeInternal, lines.ErrServer}, {4711, lines.ErrServer},
		} {
			id := b.acquire("jobs")
			b.acquireOf("jobs").reply(refusal(c.code, "as the script wants it"))
			a := b.refused(id, soon, c.word)
			b.check(a.Code == int(c.code), fmt.Sprintf("code %d", c.code), "%s", a.describe())
		}
		b.lock("jobs", longLease)
	}},
	{3, "frames in pieces, and several in one", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		slow := b.acquire("jobs")
		r := b.acquireOf("jobs")
		frame := encode(&request{Request: r.Request}, &wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 10_000})
		for i := range frame {
			r.conn.writeRaw(frame[i : i+1])
			b.rest(time.Millisecond) // so that the bytes are read one by one
		}
		b.granted(slow, 4000)

		ids, requests := b.several(6)
		together := map[*conn][]byte{}
		for i, r := range requests {
			a := wire.Reply{Status: wire.StatusGranted, Token: uint64(5000 + i), LeaseMS: 10_000}
			together[r.conn] = append(together[r.conn], encode(r, &a)...)
		}
		for c, frames := range together {
			c.writeRaw(frames)
		}
		for i, id := range ids {
			b.granted(id, uint64(5000+i))
		}
	}},
	{3, "bytes after the known fields are passed over", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		id := b.acquire("jobs")
		r := b.acquireOf("jobs")
		frame := encode(r, &wire.Reply{Status: wire.StatusGranted, Token: 4000, LeaseMS: 10_000})
		frame = append(frame, "room to grow"...)
		frame[3] += byte(len("room to grow"))
		r.conn.writeRaw(frame)
		b.granted(id, 4000)
		b.check(!r.conn.over(), "the connection stays", "the client has ended it")
	}},
	{3, "an unknown push, and L and W for unknown locks, are passed over", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		for _, c := range n[0].welcomed() {
			c.push(wire.Reply{Op: 'Z'})
			c.push(wire.Reply{Op: wire.OpLost, Key: []byte("jobs"), Token: 7, Reason: wire.ReasonForced})
			c.push(wire.Reply{Op: wire.OpContended, Key: []byte("jobs"), Token: 7, Waiters: 1})
		}
		for i := range 4 {
			b.lock(fmt.Sprint("jobs-", i), longLease)
		}
		b.check(len(n[0].dials()) == 2, "both connections stay", "%d were made", len(n[0].dials()))
	}},
	{3, "keys travel as they are", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		for _, key := range []string{"größe/日本 🔒", "a b\"c\\", string(bytes.Repeat([]byte("k"), wire.MaxKeyBytes))} {
			b.lock(key, longLease)
		}
	}},
}

// several begins acquires of n keys and returns them with their requests, none
// of which is answered.
func (b *bench) several(n int) (ids []int, requests []*request) {
	for i := range n {
		ids = append(ids, b.acquire(fmt.Sprint("several-", i)))
	}
	for i := range n {
		requests = append(requests, b.acquireOf(fmt.Sprint("several-", i)))
	}
	return ids, requests
}
