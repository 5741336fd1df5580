package client

import (
	"context"

	"holdfast/wire"
)

// released is what Err returns after Release.
var released = error(ErrReleased)

// Release gives the lock back; the next in line gets it at once. It is retried
// for 5 s (WithReleaseRetry) while its outcome is unknown. A context that has
// ended, or ends meanwhile, does not cut it short: a lock is released above all
// when things go wrong.
//
// The lock counts as released from the call on, whatever comes of it. A
// *LostError, which is an ErrNotHeld, means that the lease had run out or the
// lock was taken away: the work was not covered. After an error that leaves the
// outcome unknown (ErrNoActive) Release may be called again; otherwise a second
// call is ErrReleased.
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

// giveUp has the server release the lock. unsure says, before and after, whether a release may
// have been done of which nobody has heard: then N means that it was.
func (l *Lock) giveUp(unsure bool, now instant) (bool, error) {
	c := l.c
	t := c.newRetry(context.Background())
	t.patient = true
	t.until = now.add(c.cfg.releaseFor)
	for {
		n := c.pick()
		if n == nil {
			var err error
			if n, err = c.route(&t); err != nil {
				return unsure, err
			}
			now = c.clock.now() // the wait for a node is no part of the try
		}
		limit := min(now.add(t.tryTime()), t.until)
		cl := c.calls.get(l.key)
		cl.named = l.named
		res, err := c.ask(n, cl, &wire.Request{Op: wire.OpRelease, Token: l.token}, nil, now, limit)
		switch {
		case err != nil:
			return unsure, err
		case res.err != nil:
			unsure = unsure || res.err == errDropped || res.err == errLate
			err = c.retryLater(&t, &res, now)
		case res.status == wire.StatusMoved:
			c.redirect(&res)
		default:
			return unsure, denied(&res, l.key, l.token, unsure)
		}
		if err != nil {
			return unsure, err
		}
		now = c.clock.now()
	}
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
