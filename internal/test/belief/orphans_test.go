package belief

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"holdfast/client"
)

// These probes use each key once, with a lease that outlasts the history. Only a fault in the product
// can then end a lock or keep it, and no later request hides that.

// freeKey is a key that must have no holder and no waiter when the history ends.
type freeKey struct {
	promise
	risk     risk
	key, why string

	acquire span // of the lock that was released, if there was one
	token   uint64
}

const onlyUserReleased = "its only user has released it"

func (w *world) expectFree(k freeKey) {
	w.withLock(func() { w.freeKeys = append(w.freeKeys, k) })
}

func (w *world) checkOrphans() {
	var keys []freeKey
	w.withLock(func() { keys = w.freeKeys })
	for _, k := range keys {
		view, _ := w.viewKey(k.key)
		other := k.token != 0 && view.HoldersTotal > 0 && uint64(view.Holders[0].Token) != k.token
		w.expect(k.promise, anyOf(k.risk, w.during(splits, k.acquire).as(grantedTwice).when(other)), view.HoldersTotal+view.WaitersTotal == 0,
			"%q has %d holders and %d waiters, although %s", k.key, view.HoldersTotal, view.WaitersTotal, k.why)
	}
}

// releaseRisk returns the risk that a lock is held after its release was answered. The lock's life
// ends with that release. lock is its key or token.
func (w *world) releaseRisk(life, release span, repaired bool, lock any) risk {
	unknown := anyOf(w.during(forgets, release), w.during(splits|restores, life).as(ownerOnlyMerge).when(w.is("OWNER_ONLY", "true")))
	return anyOf(
		w.during(losesMore, release),
		w.during(losesLast, release).when(!repaired),
		func() excuse { return unknown.when(w.answeredNotHeld[lock] || lock != nil && w.on("via-tunnel"))() },
	)
}

// secondGrantRisk returns the risk that an acquire of key was repeated on the other side of a split brain within s.
func (w *world) secondGrantRisk(key, route string, s span) risk {
	return func() excuse {
		return w.during(splits, s).as(grantedTwice).when(w.repeated[key] || route == "via-tunnel")()
	}
}

// probeReleases takes and releases keys, often just before a fault.
func (w *world) probeReleases(host int, d *lockedRand) {
	c := w.connect(host, w.randomRoute(d), d)
	defer c.Close()
	for i := 0; sleep(w.ctx, d.durationUpTo(500*ms)) && w.now() < faultsEndAt; i++ {
		key, began, p := fmt.Sprintf("once-%d-%d", host, i), w.now(), staysReleased
		l, err := c.Acquire(w.ctx, key, client.WithLease(probeLease))
		if err != nil {
			continue
		}
		acquire := w.since(began)
		if w.awaitFault(d.durationUpTo(pick(d, 0, 3*sec))) {
			p = releaseRepaired
		}
		releasedAt := w.now()
		err = l.Release(w.ctx)
		if lost, _ := errors.AsType[*client.LostError](err); err == nil || lost != nil && lost.Reason == client.LostDenied {
			w.expectFree(freeKey{p, w.releaseRisk(w.since(began), w.since(releasedAt), true, key), key, onlyUserReleased, acquire, l.Token()})
		}
	}
	<-w.ctx.Done()
}

// probeWebReleases is probeReleases for HTTP and WebSocket. It gives up a key after two tries.
func (w *world) probeWebReleases(d *lockedRand) {
	p := w.newWebProgram(w.newHost(), d)
	for i := 0; sleep(w.ctx, d.durationUpTo(sec)) && w.now() < faultsEndAt; i++ {
		key, began := fmt.Sprint("web-once-", i), w.now()
		acquire := func() response {
			return p.sendRequest("acquire", jsonFields{"key": key, "lease": probeLease.Seconds(), "ticket": fmt.Sprintf("%032x", i+1)})
		}
		grant := acquire()
		firstTry := w.since(began)
		repeated := grant.Status != "granted"
		if repeated {
			grant = acquire()
		}
		releasedAt := w.now()
		if grant.Status == "granted" && p.sendRequest("release", jsonFields{"key": key, "token": grant.Token}).Status == "released" {
			r := anyOf(
				w.releaseRisk(w.since(began), w.since(releasedAt), false, nil),
				// The first try may have been granted too, and the ticket is the program's own.
				w.during(hitsNode, firstTry).as(orderUnknown).when(repeated && !w.isLossless() && releasedAt < firstTry.to+2*maxClockSkew),
			)
			w.expectFree(freeKey{staysReleased, r, key, onlyUserReleased, span{began, releasedAt}, grant.Token})
		}
	}
}

// probeKeptLocks holds a key through an incident. It must survive even a split brain, because it has no
// conflict.
func (w *world) probeKeptLocks(d *lockedRand) {
	c := w.connect(w.newHost(), "via-list", d)
	defer c.Close()
	for i := 0; sleep(w.ctx, d.durationUpTo(500*ms)) && w.now() < faultsEndAt; i++ {
		if d.chance(30) {
			w.awaitFault(faultsEndAt - w.now())
		}
		key, began := fmt.Sprint("kept-", i), w.now()
		token, err := c.TryAcquireToken(w.ctx, key, client.WithLease(probeLease))
		if err != nil {
			continue
		}
		acquire := w.since(began)
		if (!w.isCalm() || w.awaitFault(faultsEndAt-w.now())) && sleep(w.ctx, pollInterval) && w.awaitCalm(endAt) {
			view, _ := w.viewKey(key)
			w.expect(lockKept, anyOf(w.during(losesAnswers, acquire), w.during(losesAll, w.since(began))),
				view.HoldersTotal == 1 && uint64(view.Holders[0].Token) == token, "token %d has lost %q", token, key)
		}
		_ = c.Release(w.ctx, key, token)
	}
}

// probeCancels gives up acquires while they are in flight or queued, often during a fault.
func (w *world) probeCancels(host int, d *lockedRand) {
	route := pick(d, "via-list", w.randomRoute(d))
	c, blocker := w.connect(host, route, d), w.connect(w.newHost(), "via-list", d)
	defer c.Close()
	defer blocker.Close()
	for i := 0; sleep(w.ctx, d.durationUpTo(sec)) && w.now() < faultsEndAt; i++ {
		w.cancelOnce(c, blocker, host, route, fmt.Sprintf("cancel-%d-%d", host, i), d)
	}
	<-w.ctx.Done()
}

func (w *world) cancelOnce(c, blocker *client.Client, host int, route, key string, d *lockedRand) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	began, granted := w.now(), make(chan *client.Lock, 1)
	acquire := func() {
		l, _ := c.Acquire(ctx, key, client.WithLease(probeLease))
		granted <- l
	}
	var ahead *client.Lock
	k := freeKey{promise: cancelIsClean, key: key, why: fmt.Sprintf("its acquire (%s) was cancelled", route)}
	if d.chance(50) {
		if ahead, _ = blocker.TryAcquire(w.ctx, key, client.WithLease(probeLease)); ahead == nil {
			return
		}
		k.acquire, k.token = w.since(began), ahead.Token()
		go acquire()
	}
	delay := 12 * ms
	if w.awaitFault(d.durationUpTo(3 * sec)) {
		k.promise, delay = cancelInFailover, pick(d, delay, 150*ms, 1500*ms)
	}
	cancelAt := w.now() + d.durationUpTo(delay)
	time.AfterFunc(cancelAt-w.now(), cancel)
	usedAt, released := w.now(), true
	if ahead == nil {
		began = usedAt
		acquire()
	} else {
		time.Sleep(d.durationUpTo(delay))
		released = ahead.Release(w.ctx) == nil
	}
	if l := <-granted; l != nil {
		_ = l.Release(w.ctx)
	} else if released {
		retries := span{began, w.now() + releaseRetryTime}
		unreachable := w.routeRisk(retryTimeOver, host, route, span{usedAt, retries.to})
		k.risk = anyOf(
			func() excuse { return unreachable.when(w.gaveUp[key])() },
			w.secondGrantRisk(key, route, span{began, cancelAt - shortestSplit - replicationLag}), // both sides served before the cancel
			w.during(forgets, retries),
			w.releaseRisk(retries, retries, true, key), // a grant that crosses the cancel is released
		)
		w.expectFree(k)
	}
}

// clientLog receives the warnings of the clients on a host.
type clientLog struct {
	w    *world
	host int
}

var gaveUpPattern = regexp.MustCompile(`gave up releasing.* key=(\S+)`)

func (l clientLog) Write(line []byte) (int, error) {
	l.w.withLock(func() {
		l.w.logLocked("c%d logs %s", l.host, bytes.TrimSpace(line))
		if match := gaveUpPattern.FindSubmatch(line); match != nil {
			l.w.gaveUp[string(match[1])] = true
		}
	})
	return len(line), nil
}

// releaseRetryTime is how long the client retries a release or a cancel.
const releaseRetryTime = 5 * time.Second
