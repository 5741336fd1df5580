package belief

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/client"
)

const queueLength = 8

// queueProbe lets the jobs of one host wait for a key, in one round for each incident.
type queueProbe struct {
	*world
	host    int
	route   string
	holder  *client.Client
	waiters []*client.Client
}

func (w *world) probeQueue(d *lockedRand) {
	q := queueProbe{world: w, host: w.newHost(), route: pick(d, "via-list", w.randomRoute(d)), holder: w.connect(w.newHost(), "via-list", d)}
	defer q.holder.Close()
	for range queueLength {
		c := w.connect(q.host, q.route, d)
		defer c.Close()
		q.waiters = append(q.waiters, c)
	}
	for round := 0; w.awaitCalm(faultsEndAt) && w.now() < faultsEndAt && sleep(w.ctx, pollInterval); round++ {
		q.runRound(fmt.Sprint("queue-", round), d)
	}
}

// runRound queues waiters one by one until a fault comes, and releases the key during the incident or
// after it. None of them may fail, and they must get the key in their order.
func (q queueProbe) runRound(key string, d *lockedRand) {
	began, firstEpoch, unlisted := q.now(), q.activeEpoch(), q.activeHasMoved()
	held, err := q.holder.TryAcquire(q.ctx, key, client.WithLease(probeLease))
	if err != nil {
		return
	}
	var (
		jobs             sync.WaitGroup
		order            []int // guarded by world.mu, like the rest
		confirmed        int
		refusedOnArrival risk = noRisk
		failures         []error
		limits           []risk
	)
	queued := 0
	for ; queued < queueLength && q.isCalm(); queued++ {
		i, c, sentAt, done := queued, q.waiters[queued], q.now(), make(chan struct{})
		jobs.Go(func() {
			defer close(done)
			l, err := c.Acquire(q.ctx, key, client.WithLease(probeLease), client.WaitThroughOutages())
			limit := q.limitRisk(err, q.host, sentAt)
			q.withLock(func() {
				if order = append(order, i); err != nil {
					failures, limits = append(failures, err), append(limits, limit)
					if i >= confirmed { // no limit applies to the repeats of a waiter that is queued
						refusedOnArrival = limit
					}
				}
			})
			if err == nil {
				q.release(l)
			}
		})
		if !q.awaitQueued(key, i, done) {
			queued++
			break
		}
		q.withLock(func() { confirmed++ })
	}
	enqueuing := q.since(began)

	if (!q.isCalm() || q.awaitFault(faultsEndAt-q.now())) && sleep(q.ctx, d.durationUpTo(pick(d, 100*ms, sec))) && d.chance(70) {
		q.awaitCalm(faultsEndAt + recoveryTime)
	}
	q.release(held)
	finished := make(chan struct{})
	q.wg.Go(func() {
		jobs.Wait()
		close(finished)
	})
	select {
	case <-finished:
	case <-time.After(endAt - ms - q.now()):
	}
	if queued < 2 {
		return
	}
	last, lastEpoch := q.viewKey(key)
	q.mu.Lock()
	defer q.mu.Unlock()
	life := q.since(began)
	lost := anyOf(q.during(losesLast, enqueuing), q.during(losesMore|losesAll, life), q.during(splits, life).as(queuesJoined))
	relayed := q.route == "via-standby" || q.route == "via-tunnel" && q.is("HTTP_STANDBY", "forward")
	failsEarly := q.during(hitsNode|failsOver|failsBack, span{began, began + reconnectTime})() != noExcuse
	// Any native client relies on a relay until it has a direct connection to the active node.
	needsRelay := q.route != "via-tunnel" && q.is("NATIVE_STANDBY", "forward") && q.grace() < reconnectTime
	reconnecting := failsEarly && q.during(reconnects, span{began, began})() != noExcuse &&
		q.during(failsOver|failsBack, span{began - relayCloseTime - reconnectTime, began})() != noExcuse
	unlisted = unlisted || lastEpoch != firstEpoch && q.moves[movingRank] > 0
	late := anyOf(
		q.during(goesSilent, life).when(needsRelay && lastEpoch != firstEpoch),
		q.during(comesBack, life).when(needsRelay && lastEpoch != firstEpoch),
		q.during(hitsNode, life).when(needsRelay && (unlisted || reconnecting)),
		q.during(stopsAll, life).when(q.grace() < reconnectTime),
		q.during(stopsAll, q.since(began-reconnectTime)).when(q.grace() < reconnectTime && failsEarly), // a client may not have reached every node again
		q.during(stopsAll, life).when(q.during(freezes, life)() != noExcuse),
		q.during(lingers, life),
		q.during(hitsRelay, life).when(relayed),
		q.during(hitsNode|failsOver|failsBack, life).when((relayed || q.route == "via-balancer") && q.grace() < reconnectTime), // its next connection may come late
	).as(graceMissed)
	q.expectLocked(fifo, anyOf(lost, late, refusedOnArrival),
		len(order) == queued && slices.IsSorted(order) && failures == nil,
		"%d waiters (%s) were served %q in the order %v, with the errors %v", queued, q.route, key, order, failures)
	// A waiter that has lost its position must still be served, unless a release before it was lost, or
	// a waiter before it was granted the key twice.
	unreachable := anyOf(q.discoveryRisk(q.route), anyOf(limits...))
	q.expectLocked(servedAgain, unreachable, failures == nil, "waiters (%s) for %q fail: %v", q.route, key, failures)
	q.expectLocked(servedAgain, anyOf(q.releaseRisk(life, life, true, key), q.secondGrantRisk(key, q.route, life).when(last.HoldersTotal > 0), unreachable), len(order) == queued,
		"of %d waiters (%s) for %q, only %v were served", queued, q.route, key, order)
}

// activeHasMoved reports whether the active node has left the address that clients list.
func (q queueProbe) activeHasMoved() (moved bool) {
	if active := q.activeProcess(); active != nil {
		q.withLock(func() { moved = q.moves[active.rank] > 0 })
	}
	return moved
}

// awaitQueued reports whether the waiter at position i is in the queue, and the cluster still calm.
func (q queueProbe) awaitQueued(key string, i int, done <-chan struct{}) bool {
	pause := 50 * ms // lets the position be confirmed
	if q.number("MAX_REQUESTS_PER_ADDRESS") > 0 {
		pause = 250 * ms
	}
	for began := q.now(); sleep(q.ctx, pause) && q.isCalm(); {
		if view, _ := q.viewKey(key); view.WaitersTotal > i {
			return true
		}
		select {
		case <-done:
			return false
		default:
		}
		if q.now() > began+2*sec && q.now() < faultsBeginAt {
			q.fail("waiter %d (%s) is not queued after 2 s without a fault", i, q.route)
		}
		if q.now() > faultsEndAt+recoveryTime {
			return false
		}
	}
	return false
}

func (q queueProbe) release(l *client.Lock) {
	for errors.Is(l.Release(q.ctx), client.ErrNoActive) && sleep(q.ctx, pollInterval) {
	}
}
