package belief

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// probeRedisOrder sends commands on a new key over two connections without waiting for replies. Up to
// the first error, the replies must be those of Redis.
func (w *world) probeRedisOrder(addr string, d *lockedRand) {
	clients := []*redisClient{w.newRedisClient(addr), w.newRedisClient(addr)}
	for i := 0; sleep(w.ctx, d.durationUpTo(4*sec)); i++ {
		key, c, held := fmt.Sprintf("order-%d-%d", clients[0].host, i), clients[0], false
		began := w.now()
		var calls []*redisCall
		var want []string
		for n := range 2 + d.intN(4) {
			if next := pick(d, c, pick(d, clients...)); next != c {
				time.Sleep(redisDialDelay) // the earlier commands arrive first
				c = next
			}
			if n == 0 || d.chance(50) {
				calls = append(calls, c.send(false, "SET", key, "v", "NX", "PX", probeLease.Milliseconds()))
				want, held = append(want, map[bool]string{false: redisOK, true: redisNil}[held]), true
			} else {
				calls = append(calls, c.send(false, "DELIFEQ", key, "v"))
				want, held = append(want, map[bool]string{false: redisZero, true: redisOne}[held]), false
			}
		}
		for n, call := range calls {
			reply := w.awaitReply(call, redisReplyLimit)
			if reply == "" || isRedisError(reply) {
				break
			}
			w.expect(redisRepliesTrue, w.keyRisk(began), reply == want[n],
				"command %d on its key, %q, gets %s; Redis would reply %v", n+1, call.command, reply, want[:n+1])
		}
		w.awaitReply(c.send(false, "DEL", key), redisReplyLimit)
	}
}

// probeRedisLeases takes a new key, shortens its lease and extends it again. The key must then keep
// that lease, even if a copy of the shortening is still in flight.
func (w *world) probeRedisLeases(addr string, d *lockedRand) {
	c := w.newRedisClient(addr)
	for i := 0; sleep(w.ctx, d.durationUpTo(sec)); i++ {
		key, traffic, began := fmt.Sprintf("lease-%d-%d", c.host, i), &keyTraffic{}, w.now()
		w.withLock(func() { w.traffic[storedKey(key)] = traffic })
		if c.setLease(key, pick(d, shortTTL(d), probeLease, probeLease), "NX") && c.setLease(key, pick(d, shortTTL(d), probeLease/10), "IFEQ", "v") {
			if until := time.Now().Add(probeLease); c.setLease(key, probeLease, "IFEQ", "v") {
				sleep(w.ctx, d.durationUpTo(strandTime))
				c.checkTTL(key, began, until)
			}
		}
		w.awaitReply(c.send(false, "DEL", key), redisReplyLimit)
	}
}

// shortTTL returns a TTL that a fault can outlast, or one of about a round trip. The cluster may
// renew such a lease in time, and the response still arrive after its end.
func shortTTL(d *lockedRand) time.Duration { return pick(d, 300*ms, ms+d.durationUpTo(10*ms)) }

// setLease sends a conditional SET and reports whether it has succeeded. The proxy may say so only
// within the lease of a request that it has sent.
func (c *redisClient) setLease(key string, ttl time.Duration, condition ...any) bool {
	w, call := c.w, c.send(false, append([]any{"SET", key, "v", "PX", ttl.Milliseconds()}, condition...)...)
	if w.awaitReply(call, redisReplyLimit) != redisOK {
		return false
	}
	w.withLock(func() {
		if end := w.traffic[storedKey(key)].leaseEnd; !end.IsZero() && call.writtenAt.After(end) {
			w.failLocked("%q succeeds %v after its lease may have ended", call.command, call.writtenAt.Sub(end))
		}
	})
	return true
}

// checkTTL fails if key, which is in use since began, expires before until.
func (c *redisClient) checkTTL(key string, began time.Duration, until time.Time) {
	w := c.w
	reply, isNumber := strings.CutPrefix(w.awaitReply(c.send(false, "PTTL", key), redisReplyLimit), ":")
	if !isNumber {
		return
	}
	ttl := time.Duration(must(strconv.Atoi(reply))) * ms
	w.expect(redisRepliesTrue, w.keyRisk(began), ttl >= time.Until(until)-checkSlack,
		"%q has a TTL of %v, although an extension has promised %v more", key, ttl, time.Until(until))
}

// probeLateDel releases a short lock with a plain DEL, in good time, at any proxy. If the reply is late,
// the lock expires, and its next holder must keep it.
func (w *world) probeLateDel(addrs []string, d *lockedRand) {
	const ttl = 2 * plainDelMargin
	var holders, others []*redisClient
	for _, addr := range addrs {
		holders, others = append(holders, w.newRedisClient(addr)), append(others, w.newRedisClient(addr))
	}
	for i := 0; sleep(w.ctx, d.durationUpTo(500*ms)) && w.now() < faultsEndAt; i++ {
		key, began, next := fmt.Sprint("late-del-", i), w.now(), pick(d, others...)
		if w.awaitReply(pick(d, holders...).send(false, "SET", key, "first", "NX", "PX", ttl.Milliseconds()), ttl-plainDelMargin) != redisOK {
			continue
		}
		take := func() *redisCall { return next.send(false, "SET", key, "next", "NX", "PX", probeLease.Milliseconds()) }
		var taking *redisCall
		if d.chance(30) {
			taking = take()
			time.Sleep(redisDialDelay)
		}
		del := pick(d, holders...).send(false, "DEL", key)
		if w.awaitReply(del, ttl) != "" {
			next.send(false, "DEL", key)
			continue
		}
		if taking == nil {
			taking = take()
		}
		if granted := w.awaitReply(taking, redisReplyLimit) == redisOK; w.awaitReply(del, redisReplyLimit) != "" && granted {
			reply := w.awaitReply(next.send(false, "EXISTS", key), redisReplyLimit)
			w.expect(redisRepliesTrue, w.keyRisk(began), reply != redisZero, "a late DEL has freed the next holder of %q", key)
		}
		next.send(false, "DEL", key)
	}
}
