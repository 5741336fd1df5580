package redisproxy

import (
	"context"
	"slices"
)

// A command with several keys runs when it is first in all their queues. If it did its reads only then,
// callers that want one held key and others of their own would take turns at the held key, and its holder
// would wait for all of them. So such a command reads each key as soon as it is first in that key's queue.
//
// It may still wait long for another key. If it has found a key held, and a trial run only looks at that
// key, it steps aside: it leaves that queue and keeps what it has read. That is the key's state at the
// command's position, so its reply is the same. In the rare case that it does change the key in the end,
// it fails: see checkOrder.

// readResult is the outcome of a read. After a failure the key is read again if the command needs it.
type readResult struct {
	queue *keyQueue
	held  bool
}

// readAhead returns once each key has an observation for the request, or is in t.known.
func (t *transaction) readAhead(ctx context.Context) error {
	var started, unread, held []*keyQueue
	waiting, room := slices.Clone(t.turn.queues), t.roomForReads()
	results, reading := make(chan readResult, len(waiting)), 0
	finish := func(r readResult) {
		if t.turn.pauseIn(r.queue); r.held {
			held = append(held, r.queue)
		}
	}
	for {
		started, waiting = t.turn.startEach(waiting, false)
		for _, q := range started {
			if g, ok := t.turn.observed(q); ok && !g.partial {
				finish(readResult{q, g.held})
			} else {
				unread = append(unread, q)
			}
		}
		if len(waiting)+len(unread)+reading == 0 {
			return nil
		}
		held = t.stepAside(held)
		var roomIfNeeded chan struct{}
		if len(unread) > 0 {
			roomIfNeeded = room
		}
		select {
		case roomIfNeeded <- struct{}{}:
			i := t.order.longest(unread)
			q := unread[i]
			unread, reading = slices.Delete(unread, i, i+1), reading+1
			go func() {
				g, _ := t.read(ctx, q)
				<-room
				results <- readResult{q, g.held}
			}()
		case r := <-results:
			reading--
			finish(r)
		case <-t.turn.wake:
		case <-ctx.Done():
			for range reading {
				<-results
			}
			return errWaitedTooLong
		}
	}
}

// roomForReads returns the limit on goroutines that the request's reads count toward. Pollers can fill
// theirs without delaying a holder, which names the value of its grant.
func (t *transaction) roomForReads() chan struct{} {
	for _, q := range t.turn.queues {
		if own := t.own.lookup(q.queueKey); own.token != 0 && slices.Contains(t.args, own.value) {
			return t.helpers
		}
	}
	return t.readers
}

// stepAside leaves those of the held keys that others wait for, if it can. It returns the queues that
// nobody waits in yet.
func (t *transaction) stepAside(held []*keyQueue) (rest []*keyQueue) {
	if len(held) == 0 || t.findEarlier(func(e *request) bool { return t.runsAfter(e) && !e.isFinished() }) != nil {
		return held
	}
	awaited, rest := t.turn.startEach(held, true)
	for _, q := range awaited {
		if g, ok := t.turn.observed(q); ok && g.held && !g.partial && t.onlyLooksAt(q.key, g) {
			t.known[q.key] = g
			t.turn.leaveQueue(q)
		} else {
			t.turn.pauseIn(q)
		}
	}
	return rest
}

// onlyLooksAt reports whether the operation, with its other keys free, reads key and needs no step for it.
func (t *transaction) onlyLooksAt(key string, g grant) bool {
	v := t.newView(map[string]grant{key: g})
	reply := t.op(v)
	e := v.entries[key]
	return e != nil && !e.changed && !t.revealsValue(reply, g.value)
}
