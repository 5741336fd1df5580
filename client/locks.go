package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/wire"
)

// Locks is the result of AcquireAll and TryAcquireEach. Elements may be nil.
type Locks []*Lock

// Until returns the earliest Until of the locks, or the zero Time if there are none.
func (ls Locks) Until() (until time.Time) {
	for _, l := range ls {
		if l == nil {
			continue
		}
		if t := l.Until(); until.IsZero() || t.Before(until) {
			until = t
		}
	}
	return until
}

// Release releases the locks in one batch, skipping those already released, and joins
// their errors. See Lock.Release.
func (ls Locks) Release(_ context.Context) error {
	var errs []error
	for len(ls) > 0 {
		n := ls.batchLen()
		if r := newReleaseBatch(ls[:n], &errs); len(r.locks) > 0 {
			errs = append(errs, r.run()...)
		}
		ls = ls[n:]
	}
	return errors.Join(errs...)
}

// batchLen returns how many of the leading locks belong to one client and fit in one batch.
func (ls Locks) batchLen() int {
	var c *Client
	most := min(len(ls), maxBatchSize)
	for i, l := range ls[:most] {
		switch {
		case l == nil:
		case c == nil:
			c = l.c
		case l.c != c:
			return i
		}
	}
	return most
}

// releaseInBackground ends the locks and releases them without waiting.
func (ls Locks) releaseInBackground() {
	for _, l := range ls {
		switch {
		case l == nil:
		case l.end(&releasedErr):
			l.emitReleased()
			l.releaseLater()
		default:
			l.releaseExpired(l.Err())
		}
	}
}

// releaseBatch is the releases of several locks of one client that are sent together.
type releaseBatch struct {
	c       *Client
	locks   Locks  // no nil elements
	inDoubt []bool // per lock: an unanswered release may have succeeded
	group   *callGroup
}

// newReleaseBatch begins the release of the locks in ls that are held, and appends the errors of
// lost ones to errs.
func newReleaseBatch(ls Locks, errs *[]error) *releaseBatch {
	r := &releaseBatch{locks: make(Locks, 0, len(ls)), inDoubt: make([]bool, 0, len(ls))}
	var now instant
	for _, l := range ls {
		if l == nil {
			continue
		}
		if r.c == nil {
			r.c, now = l.c, l.c.clock.now()
		}
		inDoubt, err := l.beginRelease(now)
		switch err {
		case nil:
			r.locks, r.inDoubt = append(r.locks, l), append(r.inDoubt, inDoubt)
		case ErrReleased:
		default:
			*errs = append(*errs, err)
		}
	}
	return r
}

// run sends the batch up to twice and returns the errors. Releases that still have no final result
// are retried individually.
func (r *releaseBatch) run() (errs []error) {
	var last *conn
	for range 2 {
		n := r.c.pickConn()
		if n == last { // the previous connection may be dead but not yet closed
			n = r.c.pickConn()
		}
		if n == nil {
			break
		}
		r.send(n)
		errs = append(errs, r.handleResults()...)
		if len(r.locks) == 0 {
			return errs
		}
		last = n
	}
	return append(errs, r.retryIndividually()...)
}

// retryIndividually releases the remaining locks concurrently, each as Lock.Release does.
func (r *releaseBatch) retryIndividually() []error {
	errs := make([]error, len(r.locks))
	now := r.c.clock.now()
	var wg sync.WaitGroup
	for i, l := range r.locks {
		wg.Go(func() { errs[i] = l.finishRelease(l.sendRelease(r.inDoubt[i], now)) })
	}
	wg.Wait()
	return errs
}

// send sends the releases on n and waits for the responses.
func (r *releaseBatch) send(n *conn) {
	now := r.c.clock.now()
	r.group = r.c.newGroup(len(r.locks), func(i int) string { return r.locks[i].key })
	req := wire.Request{Op: wire.OpRelease}
	n.sendAll(r.group, now, &req, func(i int, cl *call) {
		req.Token = r.locks[i].token
		cl.deadline, cl.userTicket = now.add(tryTimeout), r.locks[i].userTicket
	})
	if !r.group.wait(nil) {
		r.group.abandon(func(_ int, cl *call) bool { return n.withdraw(cl, ignoreResult{}, now) })
		n.pingSoon()
	}
}

// handleResults processes the responses. Locks whose outcome is still unknown stay in r.
func (r *releaseBatch) handleResults() (errs []error) {
	left, released := 0, uint64(0)
	for i, l := range r.locks {
		switch known, err := r.outcome(i); {
		case !known:
			r.locks[left], r.inDoubt[left] = l, r.inDoubt[i]
			left++
		case err != nil:
			errs = append(errs, l.finishRelease(false, err))
		default:
			l.emitReleased()
			released++
		}
	}
	r.c.counters.releases.Add(released)
	r.c.recycleGroup(r.group)
	r.locks, r.inDoubt = r.locks[:left], r.inDoubt[:left]
	return errs
}

// outcome returns the result of release i, if it is known.
func (r *releaseBatch) outcome(i int) (known bool, err error) {
	cl := r.group.calls[i]
	if cl == nil { // timed out
		r.inDoubt[i] = true
		return false, nil
	}
	res := &cl.res
	if !res.isFinal() {
		r.group.noReuse = true
		r.inDoubt[i] = r.inDoubt[i] || res.outcomeUnknown()
		return false, nil
	}
	return true, notHeldError(res, r.locks[i].key, r.locks[i].token, r.inDoubt[i])
}
