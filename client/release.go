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
		l.releaseLater()
	}
}

// releaseLater releases the grant of a lock that has ended here, in the background.
func (l *Lock) releaseLater() { l.c.releaseLater(l.key, l.token, l.named) }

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
	if ctx.Err() != nil {
		return res, false, withContext(ctx, nil)
	}
	t := c.newPatientRetry(ctx, now.add(c.cfg.releaseFor))
	res, err = c.repeat(&t, now, func(n *conn, now instant) (result, error) {
		if r.Options != 0 && !n.has(wire.FeatureOptions) {
			return result{}, n.unsupported()
		}
		cl := c.calls.get(key)
		cl.named = named
		res, err := c.ask(&t, n, cl, r, ignore{}, now)
		unanswered = unanswered || res.outcomeUnknown()
		return res, err
	})
	if err != nil {
		err = withContext(ctx, err)
	}
	return res, unanswered, err
}

// denied is the error of a release that the active has answered, if it is one.
func denied(res *result, key string, token uint64, unsure bool) error {
	if res.status != wire.StatusNone || unsure {
		return nil
	}
	return &LostError{Key: key, Token: token, Reason: LostDenied}
}
