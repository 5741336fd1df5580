package redisproxy

import (
	"context"
	"slices"
)

// A command with several keys runs when it is first in all their queues. If it did its reads only then,
// callers that want one held key and others of their own would take turns at the held key, and its holder
// would wait for all of them. So such a command reads each key as soon as it is first in that key's queue.
//
// It may still wait long for another key. If it has found a key held, and trial runs do not change that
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
		t.turn.pauseIn(r.queue)
		if r.held {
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
		var unconfirmed []*keyQueue
		held, unconfirmed = t.stepAside(held)
		unread = append(unread, unconfirmed...)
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
				isHeld := t.readOrConfirm(ctx, q)
				<-room
				results <- readResult{q, isHeld}
			}()
		case r := <-results:
			reading--
			finish(r)
		case <-t.turn.wake:
		case <-ctx.Done():
			for range reading {
				<-results
			}
			if reading > 0 {
				return context.Cause(ctx)
			}
			return errWaitedTooLong
		}
	}
}

// readOrConfirm reads a key or, if that has been done, confirms its grant. It reports whether the key is held.
func (t *transaction) readOrConfirm(ctx context.Context, q *keyQueue) bool {
	g, ok := t.turn.observed(q)
	if !ok || g.partial {
		g, _ = t.read(ctx, q)
		return g.held
	}
	name, _ := encodeKey(t.cfg.Prefix, t.db, q.key) // it has been read
	if t.confirm(ctx, &step{queue: q, name: name, token: g.token, lease: confirmLease}) != nil {
		q.forget()
		return false
	}
	return true
}

// roomForReads returns the limit on goroutines that the request's reads count toward. Pollers can fill
// theirs without delaying a holder.
func (t *transaction) roomForReads() chan struct{} {
	if own := t.ownGrantsOfKeys(); len(own) > 0 {
		v := t.newView(own)
		t.op(v)
		if v.changesAGrant() {
			return t.helpers
		}
	}
	return t.readers
}

// stepAside leaves those of the held keys that others wait for, if it can. It returns the queues that
// nobody waits in yet, and those whose grant must be confirmed first. The request runs in the latter.
func (t *transaction) stepAside(held []*keyQueue) (rest, unconfirmed []*keyQueue) {
	if len(held) == 0 || t.findEarlier(func(e *request) bool { return t.runsAfter(e) && !e.isFinished() }) != nil {
		return held, nil
	}
	awaited, rest := t.turn.startEach(held, true)
	for _, q := range awaited {
		g, ok := t.turn.observed(q)
		var leavesAlone, reveals bool
		if ok && g.held && !g.partial {
			leavesAlone, reveals = t.predict(q.key, g)
		}
		switch {
		case !leavesAlone:
			t.turn.pauseIn(q)
		case reveals && q.confirmed != g.token:
			unconfirmed = append(unconfirmed, q)
		default:
			t.known[q.key] = g
			if q.confirmed == g.token {
				t.confirmedAhead = append(t.confirmedAhead, q.key)
			}
			t.turn.leaveQueue(q)
		}
	}
	return rest, unconfirmed
}

// predict reports whether the operation is likely to leave the grant of key alone, and to reveal its value.
// It tries that with the other keys free, with them held by the same holder, and with them as the proxy
// remembers them. A command that names the value may be the holder's, whatever the trials show.
func (t *transaction) predict(key string, g grant) (leavesAlone, reveals bool) {
	if slices.Contains(t.args, g.value) {
		return false, false
	}
	sameHolder := map[string]grant{}
	for _, other := range t.keys {
		sameHolder[other] = g
	}
	for _, known := range []map[string]grant{{}, sameHolder, t.ownGrantsOfKeys()} {
		known[key] = g
		v := t.newView(known)
		reply := t.op(v)
		if e := v.entries[key]; e != nil && e.changed {
			return false, false
		}
		reveals = reveals || t.needsConfirmation(reply, g)
	}
	return true, reveals
}
