package belief

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/client"
	"holdfast/wire"
)

// Probes are programs that each check one promise, with keys of their own.

const (
	probeLease  = 10 * time.Minute // outlasts the history
	queueLength = 8
)

func (w *world) startProbes(d *lockedRand) {
	w.spawn(d, w.probeFreeKeys)
	for host := firstProgramHost; host < firstProgramHost+2; host++ {
		w.spawn(d, func(d *lockedRand) { w.probeOrphans(host, d) })
	}
	if len(w.enabled("via-http", "via-websocket")) > 0 {
		w.spawn(d, w.probeWebOrphans)
	}
	if w.number("bound-percent") > 0 {
		w.spawn(d, w.probeBoundLock)
		w.spawn(d, w.probeBoundLock)
	}
	if w.on("idle-clients") {
		w.spawn(d, w.probeIdleClient)
		w.spawn(d, w.probeIdleClient)
	}
	if w.on("queue") {
		w.spawn(d, w.probeQueue)
	}
	if w.on("followers") {
		w.spawn(d, w.probeFollower)
	}
}

// isRefusedByLimit reports whether err comes from a limit that the history has set.
func (w *world) isRefusedByLimit(err error) bool {
	refusal, ok := errors.AsType[*client.ServerError](err)
	return ok && refusal.Code == wire.CodeLimit && w.hasLimits()
}

func (s setup) hasLimits() bool {
	return s.on("small-limits") || !s.is("MAX_REQUESTS_PER_ADDRESS", "0")
}

// probeFreeKeys checks that a client that lists all nodes does not notice the fault of a standby.
func (w *world) probeFreeKeys(d *lockedRand) {
	c := w.connect(w.newHost(), "via-list", d)
	defer c.Close()
	for i := 0; sleep(w.ctx, 500*ms+d.durationUpTo(500*ms)); i++ {
		began, wait := w.now(), 2*sec
		if active := w.activeProcess(); active != nil && active.rank == 0 { // no failback can block the request
			wait = 250 * ms
		}
		l, err := c.Acquire(w.ctx, fmt.Sprint("free-", i), client.WithWait(wait))
		w.withLock(func() {
			if took := w.now() - began; began > w.outageUntil && (err != nil && !w.isRefusedByLimit(err) || took > wait) {
				w.failLocked("a free key is not granted within %v, although the active node is healthy: after %v: %v", wait, took, err)
			}
		})
		if err == nil {
			_ = l.Release(w.ctx)
		}
	}
}

// probeOrphans takes and releases keys with a long lease. checkOrphans expects them to be free.
func (w *world) probeOrphans(host int, d *lockedRand) {
	c := w.connect(host, w.randomRoute(d), d)
	defer c.Close()
	for i := 0; sleep(w.ctx, d.durationUpTo(sec)) && w.now() < faultsEndAt; i++ {
		key := fmt.Sprintf("once-%d-%d", host, i)
		if l, err := c.Acquire(w.ctx, key, client.WithLease(probeLease)); err == nil && l.Release(w.ctx) == nil {
			w.withLock(func() { w.releasedKeys = append(w.releasedKeys, key) })
		}
	}
	<-w.ctx.Done()
}

// probeWebOrphans is probeOrphans for HTTP and WebSocket. It gives up a key after two tries.
func (w *world) probeWebOrphans(d *lockedRand) {
	p := w.newWebProgram(w.newHost(), d)
	for i := 0; sleep(w.ctx, d.durationUpTo(sec)) && w.now() < faultsEndAt; i++ {
		key := fmt.Sprint("web-once-", i)
		acquire := func() response {
			return p.sendRequest("acquire", jsonFields{"key": key, "lease": probeLease.Seconds(), "ticket": fmt.Sprintf("%032x", i+1)})
		}
		grant := acquire()
		if grant.Status != "granted" {
			grant = acquire()
		}
		if grant.Status == "granted" && p.sendRequest("release", jsonFields{"key": key, "token": grant.Token}).Status == "released" {
			w.withLock(func() { w.releasedKeys = append(w.releasedKeys, key) })
		}
	}
}

func (w *world) checkOrphans(active *process) {
	var keys []string
	w.withLock(func() { keys = w.releasedKeys })
	for _, key := range keys {
		view, _, _ := active.node.View([]byte(key), 1, 0)
		w.withLock(func() {
			if view.HoldersTotal > 0 && w.isStateSafeLocked() {
				w.failLocked("%q is held by token %d, although its only user has released it", key, view.Holders[0].Token)
			}
		})
	}
}

// probeBoundLock competes for a bound lock, and keeps it for as long as its client reports it as
// held. It sends no extension, which would attach the lock again.
func (w *world) probeBoundLock(d *lockedRand) {
	host := w.newHost()
	p := program{w, host, d, w.connect(host, w.randomRoute(d), d)}
	defer p.client.Close()
	for sleep(w.ctx, 500*ms) {
		if l, err := p.client.TryAcquire(w.ctx, "bound", client.WithLease(probeLease), client.BoundToConnection()); err == nil {
			p.trackHold(l, lockJob{})
			select {
			case <-l.Context().Done():
			case <-w.ctx.Done():
			}
		}
	}
}

// probeIdleClient uses a client before the faults and again after them.
func (w *world) probeIdleClient(d *lockedRand) {
	host, route := w.newHost(), w.randomRoute(d)
	c := w.connect(host, route, d)
	defer c.Close()
	w.expectService(c, host, route, faultsBeginAt)
	w.expectServiceAfterFaults(c, host, route)
}

func (w *world) expectServiceAfterFaults(c *client.Client, host int, route string) {
	if sleep(w.ctx, strictAt-w.now()) {
		w.expectService(c, host, route, faultsEndAt+recoveryTime)
	}
}

// expectService fails unless the active node answers an acquire of a free key by the given time.
func (w *world) expectService(c *client.Client, host int, route string, by time.Duration) {
	ctx, cancel := context.WithTimeout(w.ctx, by-w.now())
	defer cancel()
	l, err := c.Acquire(ctx, fmt.Sprint("served-", host), client.WithLease(sec), client.WaitThroughOutages())
	if err == nil {
		_ = l.Release(w.ctx)
		return
	}
	w.withLock(func() {
		if !w.isRefusedByLimit(err) && w.canFindClusterLocked(route) {
			w.failLocked("c%d (%s) is not served: %v", host, route, err)
		}
	})
}

// probeQueue lets the jobs of one host wait for a key during all faults. None may fail, and they
// must get the key in their order.
func (w *world) probeQueue(d *lockedRand) {
	host, route := w.newHost(), pick(d, "via-list", w.randomRoute(d))
	holder := w.connect(w.newHost(), "via-list", d)
	defer holder.Close()
	held, err := holder.Acquire(w.ctx, "queue", client.WithLease(probeLease))
	if err != nil {
		w.fail("the first holder of the queue: %v", err)
		return
	}
	var order []int // guarded by world.mu
	// Only a client that lists all nodes is sure to find the active node within the grace
	// after the loss of a node.
	isPromisedLocked := func() bool { return !w.queueAtRisk && (route == "via-list" || !w.nodeWasLost) }
	arrived := func() (n int) {
		w.withLock(func() { n = len(order) })
		if active := w.activeProcess(); active != nil {
			view, _, _ := active.node.View([]byte("queue"), 0, 0)
			n += int(view.WaitersTotal)
		}
		return n
	}
	for i := range queueLength {
		c := w.connect(host, route, d)
		w.wg.Go(func() {
			defer c.Close()
			l, err := c.Acquire(w.ctx, "queue", client.WithLease(sec), client.WaitThroughOutages())
			w.withLock(func() {
				// Only after a loss of state is the key granted during the faults, which can outlast a lease.
				lost, _ := errors.AsType[*client.LostError](err)
				expired := lost != nil && lost.Reason == client.LostExpired && !w.isStateSafeLocked()
				if order = append(order, i); err != nil && !expired && (isPromisedLocked() || !w.isRefusedByLimit(err)) {
					w.failLocked("waiter %d (%s) fails: %v", i, route, err)
				}
			})
			if err == nil {
				_ = l.Release(w.ctx)
			}
		})
		// The pause keeps within the rate limit. Behind a balancer, finding the active node can take longer.
		for began := w.now(); sleep(w.ctx, 250*ms) && arrived() <= i && w.now() < faultsEndAt+recoveryTime; {
			if w.now() > began+2*sec && w.now() < faultsBeginAt {
				w.fail("waiter %d (%s) is not queued after 2 s without a fault", i, route)
				return
			}
		}
	}
	sleep(w.ctx, faultsEndAt+recoveryTime-w.now())
	_ = held.Release(w.ctx)
	sleep(w.ctx, endAt-ms-w.now())
	w.withLock(func() {
		if len(order) < queueLength && w.isStateSafeLocked() || isPromisedLocked() && !slices.IsSorted(order) {
			w.failLocked("%d waiters (%s) were served in the order %v", queueLength, route, order)
		}
	})
}

// probeFollower follows an exclusive key. It must see the holders in order, each with its value,
// and must not be left behind.
func (w *world) probeFollower(d *lockedRand) {
	route := w.randomRoute(d)
	c := w.connect(firstProgramHost+numClients-1, route, d)
	defer c.Close()
	var latest uint64 // guarded by world.mu
	w.wg.Go(func() {
		for state, err := range c.Follow(w.ctx, "a") {
			w.withLock(func() {
				if err != nil {
					w.failLocked("a follower (%s) fails: %v", route, err)
				}
				for _, h := range state.Holders {
					if h.Token < latest && w.isStateSafeLocked() {
						w.failLocked("a follower (%s) sees token %d after %d", route, h.Token, latest)
					}
					latest = h.Token
					w.recordValueLocked(h.Token, h.Value)
				}
			})
		}
	})
	sleep(w.ctx, faultsEndAt+recoveryTime-w.now())
	for seen, since := uint64(0), w.now(); sleep(w.ctx, 250*ms); {
		var token uint64
		if active := w.activeProcess(); active != nil {
			if view, _, _ := active.node.View([]byte("a"), 1, 0); view.HoldersTotal > 0 {
				token = uint64(view.Holders[0].Token)
			}
		}
		w.withLock(func() {
			if token != seen {
				seen, since = token, w.now()
			} else if token != 0 && token != latest && w.now() > since+checkSlack && w.canFindClusterLocked(route) {
				w.failLocked("a follower (%s) still sees token %d, but %d has held the key since %v", route, latest, token, since)
			}
		})
	}
}
