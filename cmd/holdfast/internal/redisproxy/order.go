package redisproxy

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// keyOrder lets the commands on each key run one at a time, in the order of their sequence numbers.
// A command waits only for earlier commands and for running ones, and a running one at most for room
// among those that wait for nothing, so there is no deadlock.
type keyOrder struct {
	lastSeq atomic.Uint64 // changed only with mu held
	large   chan struct{} // holds a value for each running command with more than fewKeys keys

	mu     sync.Mutex
	queues map[queueKey]*keyQueue // only those that are not empty
}

func newKeyOrder() *keyOrder {
	return &keyOrder{large: make(chan struct{}, maxLarge), queues: map[queueKey]*keyQueue{}}
}

type queueKey struct {
	db  int64
	key string
}

// keyQueue holds the unfinished commands on one key.
type keyQueue struct {
	queueKey

	// Guarded by keyOrder.mu.
	turns      []*turn // by seq
	settledSeq uint64  // the last command that had arrived at the last acquire or release: see settle
	running    *turn   // the first of turns, unless an earlier one has joined late

	// Owned by the running command.
	seen      observation
	confirmed uint64 // the last token that got a confirm step
}

// observation is what the cluster last said about a key, unless the proxy has tried to change it since.
// It also answers the commands that had arrived before it was requested. So however many clients poll
// a key, they delay its holder by only a few round trips.
type observation struct {
	grant
	upToSeq    uint64 // the last command that it answers; 0 = none
	answeredAt time.Time
}

// turn is a command's position in the queues of its keys.
type turn struct {
	order   *keyOrder
	seq     uint64
	request *request
	queues  []*keyQueue
	wake    chan struct{} // capacity 1: it may be able to run
	isLarge bool          // it counts in keyOrder.large
	isLate  bool          // set by markLate, with keyOrder.mu held, before the command has its turn
}

// enqueue gives a command the next sequence number, and adds it to the queues of its keys.
func (o *keyOrder) enqueue(r *request) *turn {
	t := &turn{order: o, request: r, wake: make(chan struct{}, 1)}
	o.mu.Lock()
	defer o.mu.Unlock()
	t.seq = o.lastSeq.Add(1)
	t.joinLocked(r.keys)
	return t
}

// join adds t, which must be paused, to further queues. Later commands may have run there already.
func (t *turn) join(keys []string) {
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	t.joinLocked(keys)
}

func (t *turn) joinLocked(keys []string) {
	for _, key := range keys {
		q := t.order.queues[queueKey{t.request.db, key}]
		if q == nil {
			q = &keyQueue{queueKey: queueKey{t.request.db, key}}
			t.order.queues[q.queueKey] = q
		}
		if i, found := q.find(t); !found {
			q.turns, t.queues = slices.Insert(q.turns, i, t), append(t.queues, q)
			if i == 1 {
				signal(q.turns[0].wake) // it may step aside
			}
		}
	}
}

func (q *keyQueue) find(t *turn) (int, bool) {
	return slices.BinarySearchFunc(q.turns, t.seq, func(other *turn, seq uint64) int { return cmp.Compare(other.seq, seq) })
}

// queue returns the queue of key, or nil if t is not in it.
func (t *turn) queue(key string) *keyQueue {
	for _, q := range t.queues {
		if q.key == key {
			return q
		}
	}
	return nil
}

// wait returns once t is first in all its queues, and marks it as running.
func (t *turn) wait(ctx context.Context) error {
	for !t.tryStart() {
		select {
		case <-t.wake:
		case <-ctx.Done():
			return errWaitedTooLong
		}
	}
	if len(t.queues) > fewKeys {
		select {
		case t.order.large <- struct{}{}:
			t.isLarge = true
		case <-ctx.Done():
			return errWaitedTooLong
		}
	}
	return nil
}

func (t *turn) uncount() {
	if t.isLarge {
		<-t.order.large
		t.isLarge = false
	}
}

func (t *turn) tryStart() bool {
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	if slices.ContainsFunc(t.queues, func(q *keyQueue) bool { return !q.admits(t) }) {
		return false
	}
	for _, q := range t.queues {
		q.running = t
	}
	return true
}

func (q *keyQueue) admits(t *turn) bool { return q.turns[0] == t && q.running == nil }

// startEach marks t as running in those of queues where it is first, and returns them and the others.
// With onlyIfAwaited, another command must also be waiting there.
func (t *turn) startEach(queues []*keyQueue, onlyIfAwaited bool) (started, others []*keyQueue) {
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	others = slices.DeleteFunc(queues, func(q *keyQueue) bool {
		if !q.admits(t) || (onlyIfAwaited && len(q.turns) == 1) {
			return false
		}
		q.running, started = t, append(started, q)
		return true
	})
	return started, others
}

// longest returns the index of the queue with the most commands.
func (o *keyOrder) longest(queues []*keyQueue) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Index(queues, slices.MaxFunc(queues, func(a, b *keyQueue) int { return cmp.Compare(len(a.turns), len(b.turns)) }))
}

// pauseIn is pause for one queue.
func (t *turn) pauseIn(q *keyQueue) {
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	q.passOn(t)
}

// pause ends t's running but keeps its position.
func (t *turn) pause() {
	t.uncount()
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	for _, q := range t.queues {
		q.passOn(t)
	}
}

// leave removes t from its queues.
func (t *turn) leave() {
	t.uncount()
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	for _, q := range t.queues {
		t.removeLocked(q)
	}
	t.queues = nil
}

// leaveQueue is leave for one queue.
func (t *turn) leaveQueue(q *keyQueue) {
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	t.removeLocked(q)
	t.queues = slices.DeleteFunc(t.queues, func(other *keyQueue) bool { return other == q })
}

func (t *turn) removeLocked(q *keyQueue) {
	i, _ := q.find(t)
	q.turns = slices.Delete(q.turns, i, i+1)
	if len(q.turns) == 0 {
		delete(t.order.queues, q.queueKey)
	} else {
		q.passOn(t)
	}
}

// passOn wakes the first command, now that t does not run.
func (q *keyQueue) passOn(t *turn) {
	if q.running == t {
		q.running = nil
	}
	if q.turns[0] != t {
		signal(q.turns[0].wake)
	}
}

// settle calls f for each command behind t that has arrived since the last call for q.
func (t *turn) settle(q *keyQueue, f func(waiting *turn)) {
	t.order.mu.Lock()
	defer t.order.mu.Unlock()
	for i := len(q.turns) - 1; q.turns[i].seq > max(q.settledSeq, t.seq); i-- {
		f(q.turns[i])
	}
	q.settledSeq = t.order.lastSeq.Load()
}

// signal fills a channel of capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// observe calls ask, and records its response for the commands that are waiting in q.
func (t *turn) observe(q *keyQueue, ask func() (grant, error)) (grant, error) {
	arrived := t.order.lastSeq.Load()
	g, err := ask()
	if err == nil {
		q.seen = observation{g, arrived, time.Now()}
	}
	return g, err
}

// observed returns the observation of q, if it can answer t.
func (t *turn) observed(q *keyQueue) (g grant, ok bool) {
	seen := &q.seen
	g, ok = seen.grant, t.seq <= seen.upToSeq
	if ok && g.token != 0 {
		age := time.Since(seen.answeredAt).Truncate(time.Millisecond) // askedAt + ttl must not grow
		g.ttl, g.askedAt = g.ttl-age.Milliseconds(), g.askedAt.Add(age)
		ok = g.ttl > 0
	}
	return g, ok
}

// forget drops the observation.
func (q *keyQueue) forget() { q.seen = observation{} }
