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
		n := ls.together()
		if r := newReleases(ls[:n], &errs); len(r.locks) > 0 {
			errs = append(errs, r.run()...)
		}
		ls = ls[n:]
	}
	return errors.Join(errs...)
}

// together is how many of the first have one client and can go out at once.
func (ls Locks) together() int {
	var c *Client
	most := min(len(ls), maxTogether)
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

// giveBack releases them in the background.
func (ls Locks) giveBack() {
	for _, l := range ls {
		if l != nil && l.end(&released) {
			l.emitReleased()
			l.releaseLater()
		}
	}
}

// releases are the releases of several locks of one client that go out together.
type releases struct {
	c      *Client
	locks  Locks  // without nil
	unsure []bool // of each: it may have been released before, and nobody heard of it
	group  *group
}

// newReleases lets go of those of ls that are held, and adds to errs what is
// wrong with the others.
func newReleases(ls Locks, errs *[]error) *releases {
	r := &releases{locks: make(Locks, 0, len(ls)), unsure: make([]bool, 0, len(ls))}
	var now instant
	for _, l := range ls {
		if l == nil {
			continue
		}
		if r.c == nil {
			r.c, now = l.c, l.c.clock.now()
		}
		unsure, err := l.letGo(now)
		switch err {
		case nil:
			r.locks, r.unsure = append(r.locks, l), append(r.unsure, unsure)
		case ErrReleased:
		default:
			*errs = append(*errs, err)
		}
	}
	return r
}

// run returns the errors. What is not answered plainly at the second try goes on
// alone, as the release of one lock does.
func (r *releases) run() (errs []error) {
	var last *conn
	for range 2 {
		n := r.c.pick()
		if n == last { // which may be dead, though nobody has noticed
			n = r.c.pick()
		}
		if n == nil {
			break
		}
		r.send(n)
		errs = append(errs, r.conclude()...)
		if len(r.locks) == 0 {
			return errs
		}
		last = n
	}
	return append(errs, r.goOnAlone()...)
}

// goOnAlone releases what is left, each lock by itself at the same time.
func (r *releases) goOnAlone() []error {
	errs := make([]error, len(r.locks))
	now := r.c.clock.now()
	var wg sync.WaitGroup
	for i, l := range r.locks {
		wg.Go(func() { errs[i] = l.letGone(l.giveUp(r.unsure[i], now)) })
	}
	wg.Wait()
	return errs
}

// send sends them on n and waits for the answers.
func (r *releases) send(n *conn) {
	now := r.c.clock.now()
	r.group = r.c.newGroup(len(r.locks), func(i int) string { return r.locks[i].key })
	req := wire.Request{Op: wire.OpRelease}
	n.sendAll(r.group, now, &req, func(i int, cl *call) {
		req.Token = r.locks[i].token
		cl.limit, cl.named = now.add(tryTime), r.locks[i].named
	})
	if !r.group.wait(nil) {
		r.group.leave(func(_ int, cl *call) bool { return n.withdraw(cl, ignore{}, now) })
		n.doubt()
	}
}

// conclude takes the answers. What nobody knows yet stays in r.
func (r *releases) conclude() (errs []error) {
	left, released := 0, uint64(0)
	for i, l := range r.locks {
		switch known, err := r.outcome(i); {
		case !known:
			r.locks[left], r.unsure[left] = l, r.unsure[i]
			left++
		case err != nil:
			errs = append(errs, l.letGone(false, err))
		default:
			l.emitReleased()
			released++
		}
	}
	r.c.count.releases.Add(released)
	r.c.recycle(r.group)
	r.locks, r.unsure = r.locks[:left], r.unsure[:left]
	return errs
}

// outcome is what the answer to release number i says, if anything.
func (r *releases) outcome(i int) (known bool, err error) {
	cl := r.group.calls[i]
	if cl == nil { // it is late
		r.unsure[i] = true
		return false, nil
	}
	res := &cl.res
	if !res.final() {
		r.group.broken = true
		r.unsure[i] = r.unsure[i] || res.outcomeUnknown()
		return false, nil
	}
	return true, denied(res, r.locks[i].key, r.locks[i].token, r.unsure[i])
}
