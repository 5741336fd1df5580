package belief

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// redisCommandTimeout is how long after its arrival a command fails.
const redisCommandTimeout = 4500 * ms

// keyTraffic is what a proxy and the cluster have exchanged about a key of a probe. It is guarded
// by world.mu. All methods accept nil, for any other key.
type keyTraffic struct {
	acquires   int
	unanswered int   // requests
	failed     bool  // a request was redirected or refused
	grantedOn  *conn // nil if no tap has seen a grant

	leaseEnd time.Time // the proxy cannot count on the lease after this; zero if no tap has seen a request
}

func (t *keyTraffic) recordRequest(r *wire.Request) {
	if t == nil {
		return
	}
	if t.unanswered++; r.Op == wire.OpAcquire {
		t.acquires++
	}
	end := time.Now().Add(time.Duration(r.LeaseMS) * ms)
	if canShorten(r) || (r.Op == wire.OpAcquire || r.Op == wire.OpExtend) && end.After(t.leaseEnd) {
		t.leaseEnd = end
	}
}

func (t *keyTraffic) recordReply(c *conn, r *wire.Reply) {
	if t == nil {
		return
	}
	t.unanswered--
	t.failed = t.failed || r.Status == wire.StatusMoved || r.Status == wire.StatusError
	if r.Op == wire.OpAcquire && r.Status == wire.StatusGranted {
		t.grantedOn = c
	}
}

// isUndisturbed reports whether the key was granted to a single request, whose connection is still
// open, and all requests have been served.
func (t *keyTraffic) isUndisturbed() bool {
	c := t.grantedOn
	return c != nil && !c.closed && !c.peer.closed && t.acquires == 1 && t.unanswered == 0 && !t.failed
}

// probeProxy takes new keys through a proxy, and leaves without waiting for all replies.
func (w *world) probeProxy(addr string, host int, route string, d *lockedRand) {
	c := w.newRedisClient(addr)
	for i := 0; sleep(w.ctx, d.durationUpTo(500*ms)); i++ {
		key, traffic := fmt.Sprintf("left-%d-%d", c.host, i), &keyTraffic{}
		w.withLock(func() { w.traffic[storedKey(key)] = traffic })
		_, epoch := w.viewKey(storedKey(key))
		acquire, released := c.acquireAndLeave(key, d)
		// This reply follows those commands. PTTL does not make the proxy keep the grant.
		w.awaitReply(c.send(false, "PTTL", key), redisReplyLimit)
		began := acquire.sentAt.Sub(w.began)
		var reply string
		w.withLock(func() { reply = acquire.reply }) // nothing has waited for it
		limit := w.limitRisk(reply, host, began)
		inTime := time.Since(acquire.sentAt) < redisCommandTimeout
		sleep(w.ctx, checkSlack)
		view, epochNow := w.viewKey(storedKey(key))
		w.withLock(func() {
			if began > faultsEndAt+recoveryTime {
				w.expectLocked(servedAgain, anyOf(limit, w.discoveryRisk(route)), !isRedisError(acquire.reply), "a proxy (%s) is not served: %s", route, acquire.reply)
			}
			w.expectLocked(redisRepliesTrue, w.keyRisk(began), acquire.reply != redisNil, "%q looks taken to its first user", key)
			if released || !acquire.reported {
				disturbed := !inTime || epochNow != epoch || !traffic.isUndisturbed()
				w.expectLocked(redisCleansUp, anyOf(w.keyRisk(began), proxyReconnected.when(disturbed)), view.HoldersTotal == 0,
					"%q is still held, although its client left (after a release: %v; before the reply: %v)", key, released, !acquire.reported)
			}
		})
		w.awaitReply(c.send(false, "DEL", key), redisReplyLimit)
	}
}

// acquireAndLeave sends an acquire, perhaps with more input and a release behind it, and closes the
// connection.
func (c *redisClient) acquireAndLeave(key string, d *lockedRand) (acquire *redisCall, released bool) {
	acquire = c.send(false, "SET", key, "v", "NX", "PX", probeLease.Milliseconds())
	c.w.awaitReply(acquire, d.durationUpTo(pick(d, 0, 10*ms, sec)))
	for range pick(d, 0, 0, 1, 10) {
		c.send(false, "PING", strings.Repeat("p", 2000))
	}
	if released = d.chance(33); released {
		c.send(false, "DELIFEQ", key, "v")
	}
	acquire.conn.abandon()
	return acquire, released
}

// viewKey returns a key as the active node has it, and that node's epoch. Both are zero if there is none.
func (w *world) viewKey(key string) (view locks.KeyView, epoch locks.Token) {
	if active := w.activeProcess(); active != nil {
		view, epoch, _ = active.node.View([]byte(key), 1, 0)
	}
	return view, epoch
}
