package client

import (
	"context"

	"holdfast/wire"
)

// released is what Err returns after Release.
var released = error(ErrReleased)

// Release releases the lock. It retries for 5 s (see WithReleaseRetry) and ignores the
// end of its context, so it is safe to defer.
//
// The lock counts as released from the start of the call. A *LostError, which matches
// ErrNotHeld, means that it had already expired or been revoked. After ErrNoActive the
// outcome is unknown and Release may be called again; otherwise a second call returns
// ErrReleased.
func (l *Lock) Release(_ context.Context) error {
	now := l.c.clock.now()
	unsure, err := l.letGo(now)
	if err != nil {
		return err
	}
	return l.letGone(l.giveUp(unsure, now))
}

// letGo ends the lock here. It fails if there is nothing to release; unsure is
// as for giveUp.
func (l *Lock) letGo(now instant) (unsure bool, err error) {
	if err := l.errAt(now); err != nil && err != ErrReleased {
		l.returnLost(err)
		return false, err
	}
	if !l.end(&released) {
		var owed bool
		if unsure, owed = l.takeOwed(); !owed {
			return false, ErrReleased
		}
	}
	return unsure, nil
}

// letGone takes what came of the release, and returns what to tell the caller.
func (l *Lock) letGone(unsure bool, err error) error {
	if err == nil {
		l.c.count.releases.Add(1)
		l.emitReleased()
		return nil
	}
	if lost, ok := err.(*LostError); ok {
		return lost
	}
	l.setOwed(unsure)
	return failed("release", l.key, "", err)
}

func (l *Lock) emitReleased() {
	l.c.emit(Event{Kind: EventReleased, Key: l.key, Token: l.token})
}

// takeOwed says whether a release was tried in vain, and forgets it.
func (l *Lock) takeOwed() (unsure, owed bool) {
	l.c.scheduler.mu.Lock()
	defer l.c.scheduler.mu.Unlock()
	owed, l.owed = l.owed, false
	return l.unsure, owed
}

func (l *Lock) setOwed(unsure bool) {
	l.c.scheduler.mu.Lock()
	defer l.c.scheduler.mu.Unlock()
	l.owed, l.unsure = true, unsure
}

// returnLost gives back what the client counts as lost but the server may
// hold for a little longer: its lease ends later than Until.
func (l *Lock) returnLost(err error) {
	lost, ok := err.(*LostError)
	if !ok || lost.Reason != LostExpired || l.c.closing.Load() {
		return
	}
	w := &l.c.scheduler
	w.mu.Lock()
	first := !l.unsure
	l.unsure = true
	w.mu.Unlock()
	if first {
		l.cleanup(l.token).due(l.c.clock.now())
	}
}

// giveUp asks the server to release the lock. unsure reports, before and after,
// whether an unanswered release may have succeeded: "not held" then means it did.
func (l *Lock) giveUp(unsure bool, now instant) (bool, error) {
	res, unanswered, err := l.c.exchange(context.Background(), l.key, l.named, &wire.Request{Op: wire.OpRelease, Token: l.token}, now)
	if unsure = unsure || unanswered; err != nil {
		return unsure, err
	}
	return unsure, denied(&res, l.key, l.token, unsure)
}

// exchange repeats r until the active node answers, ctx ends or the time of
// WithReleaseRetry is over. unanswered reports that an earlier try may have been
// carried out. For named, see call.
func (c *Client) exchange(ctx context.Context, key string, named bool, r *wire.Request, now instant) (res result, unanswered bool, err error) {
	t := c.newRetry(ctx)
	t.patient = true
	t.until = now.add(c.cfg.releaseFor)
	for ; err == nil && ctx.Err() == nil; now = c.clock.now() {
		n := c.pick()
		if n == nil {
			if n, err = c.route(&t); err != nil {
				break
			}
			now = c.clock.now() // waiting for a node is not part of the try
		}
		cl := c.calls.get(key)
		cl.named = named
		res, err = c.ask(n, cl, r, ctx.Done(), now, min(now.add(t.tryTime()), t.until))
		unanswered = unanswered || res.outcomeUnknown()
		switch {
		case err != nil:
		case res.err != nil:
			err = c.retryLater(&t, &res, now)
		case res.status == wire.StatusMoved:
			c.redirect(&res)
		default:
			return res, unanswered, nil
		}
	}
	return res, unanswered, withContext(ctx, err)
}

// denied is the error of a release that the active has answered, if it is one.
func denied(res *result, key string, token uint64, unsure bool) error {
	if res.status != wire.StatusNone || unsure {
		return nil
	}
	return &LostError{Key: key, Token: token, Reason: LostDenied}
}

// retryLater waits until the next try is due, or says why there is none.
func (c *Client) retryLater(t *retry, res *result, began instant) error {
	if se, ok := res.err.(*ServerError); ok && !se.passes() {
		return se
	}
	if res.err == ErrClosed {
		return ErrClosed
	}
	if res.err == errUnsent { // and its connection is not picked any more
		return nil
	}
	if res.err == errLate {
		t.late++
	}
	c.count.retries.Add(1)
	if res.err == errDropped { // there may be a next active in a moment
		return c.dropped(t)
	}
	rest := began.add(c.cfg.releaseEvery).sub(c.clock.now())
	if rest > 0 && !c.sleep(t, nil, rest) {
		return c.noActive()
	}
	return nil
}

// ask sends r as cl on n and waits for the answer: until stop is closed or limit
// has come, which is errLate. Its error is ErrClosed.
func (c *Client) ask(n *conn, cl *call, r *wire.Request, stop <-chan struct{}, now, limit instant) (result, error) {
	cl.limit = limit
	if err := n.send(cl, r, now); err != nil {
		c.calls.put(cl)
		return c.unsent(n, err)
	}
	if !cl.wait(stop, 0) && n.withdraw(cl, ignore{}, now) {
		if c.closing.Load() {
			return result{}, ErrClosed
		}
		n.doubt()
		return result{conn: n, err: errLate}, nil
	}
	res := cl.res
	c.calls.put(cl)
	return res, nil
}
