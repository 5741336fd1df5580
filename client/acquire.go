package client

import (
	"context"
	"errors"
	"math"
	"time"

	"holdfast/wire"
)

// Acquire waits in the server's queue until key is granted, ctx ends or WithWait has
// passed. It keeps its queue position if a connection drops. After an error nothing is
// held: a late grant is released in the background.
//
// The error is ErrNotAcquired (together with the context's, if that ended the wait),
// ErrNoActive, ErrClosed, ErrUnauthorized, ErrMismatch, a *ServerError, or one that
// names an invalid argument.
func (c *Client) Acquire(ctx context.Context, key string, opts ...AcquireOption) (*Lock, error) {
	return c.acquire(ctx, key, spec{patient: c.cfg.patient}, opts)
}

// TryAcquire takes the lock on key if it is free now. If it is not, the error
// is ErrNotAcquired. It waits for a connection if there is none yet, as long
// as ctx allows.
func (c *Client) TryAcquire(ctx context.Context, key string, opts ...AcquireOption) (*Lock, error) {
	return c.acquire(ctx, key, spec{flags: wire.FlagTry}, opts)
}

func (c *Client) acquire(ctx context.Context, key string, sp spec, opts []AcquireOption) (*Lock, error) {
	err := wire.CheckKey([]byte(key))
	if err == nil {
		err = sp.set(opts)
	}
	if err != nil {
		return nil, failed("acquire", key, "", err)
	}
	return c.await(ctx, key, &sp, 0)
}

// await acquires key as sp says; until ends the wait, 0 = sp.wait does, from when a node is asked.
func (c *Client) await(ctx context.Context, key string, sp *spec, until instant) (*Lock, error) {
	if ctx.Err() != nil {
		return nil, failed("acquire", key, "", append([]error{ErrNotAcquired}, contextCauses(ctx)...)...)
	}
	c.count.acquires.Add(1)
	a := acquisition{c: c, key: key, spec: *sp, retry: c.newRetry(ctx), wait: until}
	a.begin()
	l, err := a.run()
	if err != nil {
		c.count.refused.Add(1)
	}
	return l, err
}

// acquisition is one acquire on its way.
type acquisition struct {
	c     *Client
	key   string
	spec  spec
	retry retry

	wait    instant // when the wait is over; 0 = never, or it has not begun
	fromCtx bool    // it is ctx that says so
	repeat  bool    // the request may have been sent before
	asked   bool    // a node has had the request
	unsure  bool    // a dropped or redirected request may have left a grant or a waiter
	open    bool    // an earlier sending may still be granted, or hold its place
}

// begin draws the ticket and takes the deadline from the context, once for all tries.
func (a *acquisition) begin() {
	if a.repeat = a.spec.named; !a.repeat {
		a.spec.ticket = a.c.tickets.next()
	}
	if a.spec.flags&wire.FlagTry != 0 || a.spec.wait != 0 {
		a.retry.discovery = min(max(a.spec.wait, failoverTime), noActiveTime)
	}
	if a.spec.flags&wire.FlagTry != 0 {
		return
	}
	if deadline, ok := a.retry.ctx.Deadline(); ok {
		if t := a.c.clock.of(deadline); a.wait == 0 || t < a.wait {
			a.wait, a.fromCtx = t, true
		}
	}
	a.retry.until = a.wait
	a.retry.patient = a.spec.patient && a.wait == 0 && a.spec.wait == 0
}

// beginWait starts the time of WithWait once a node is there to be asked: it is for
// the queue, and however short it is, a client that has just been made may connect.
func (a *acquisition) beginWait(now instant) {
	if a.asked || a.spec.wait == 0 || a.spec.flags&wire.FlagTry != 0 {
		return
	}
	if t := now.add(a.spec.wait); a.wait == 0 || t < a.wait {
		a.wait, a.fromCtx = t, false
		a.retry.until = t
	}
}

// run tries until there is an outcome.
func (a *acquisition) run() (*Lock, error) {
	for {
		n, err := a.c.route(&a.retry)
		if err != nil {
			return nil, a.giveUp(err)
		}
		res, err := a.try(n)
		if err != nil {
			return nil, a.giveUp(err)
		}
		if l, more, err := a.take(&res); !more {
			return l, err
		}
	}
}

// take acts on what came of a try; more says that there must be another.
func (a *acquisition) take(res *result) (l *Lock, more bool, err error) {
	if res.err == nil && res.status != wire.StatusMoved {
		l, err = a.conclude(res)
		return l, false, err
	}
	if err := a.goOn(res); err != nil {
		return nil, false, a.giveUp(err)
	}
	return nil, true, nil
}

// resume goes on after a try that was made elsewhere.
func (a *acquisition) resume(res *result) (*Lock, error) {
	l, more, err := a.take(res)
	if more {
		l, err = a.run()
	}
	if err != nil {
		a.c.count.refused.Add(1)
	}
	return l, err
}

// errWaitOver and errStopped are what try reports when there is no answer to be had.
var (
	errWaitOver = errors.New("the wait is over")
	errStopped  = errors.New("the context has ended")
)

// answerTime is how much later than the end of the wait the server's word of
// it may come before the client stops waiting by itself.
const answerTime = time.Second

// try sends the request on n and waits for its answer.
func (a *acquisition) try(n *conn) (res result, err error) {
	c := a.c
	now := c.clock.now()
	a.beginWait(now)
	waitMS, over := a.waitMS(now)
	if over && a.asked && a.retry.since != 0 { // the wait ended while a node that serves was looked for
		return res, c.noActive()
	}
	if over {
		return res, errWaitOver
	}
	cl := c.calls.get(a.key)
	cl.leaseMS = n.leaseMS(a.spec.leaseMS)
	flags := a.spec.flags
	if a.repeat {
		flags |= wire.FlagRetry
	}
	r := wire.Request{
		Op: wire.OpAcquire, Flags: flags, LeaseMS: a.spec.leaseMS, WaitMS: waitMS,
		Slots: a.spec.slots, Ticket: a.spec.ticket,
	}
	if err := n.send(cl, &r, now); err != nil {
		c.calls.put(cl)
		return c.unsent(n, err)
	}
	a.repeat, a.asked, a.open = true, true, true
	var limit time.Duration
	if a.wait != 0 && !a.fromCtx {
		limit = a.wait.add(answerTime).sub(now)
	}
	if !cl.wait(a.retry.ctx.Done(), limit) {
		return a.stop(n, cl)
	}
	res = cl.res
	c.calls.put(cl)
	if res.status != wire.StatusGranted {
		c.steady(&a.retry, &res, now)
	}
	return res, nil
}

// unsent turns the error of a send into a result: where it was the
// connection's, the next one is tried.
func (c *Client) unsent(n *conn, err error) (result, error) {
	switch err {
	case ErrClosed:
		return result{}, ErrClosed
	case errBusy:
		return result{conn: n, err: errBusy}, nil
	}
	c.left(n)
	return result{conn: n, err: errUnsent}, nil
}

// waitMS is what is left of the wait, rounded up: 0 would mean forever.
func (a *acquisition) waitMS(now instant) (ms uint32, over bool) {
	if a.wait == 0 {
		return 0, false
	}
	left := a.wait.sub(now)
	if left <= 0 {
		return 0, true
	}
	left = (left + time.Millisecond - 1) / time.Millisecond
	if left > math.MaxUint32 {
		return 0, false // a context's deadline beyond what the wire can say: ctx ends the wait
	}
	return uint32(left), false
}

// conclude turns the node's answer into the caller's.
func (a *acquisition) conclude(res *result) (*Lock, error) {
	a.open = false
	switch res.status {
	case wire.StatusGranted:
		l := new(Lock)
		if err := a.c.granted(a, res, l); err != nil {
			return nil, err
		}
		a.c.count.grants.Add(1)
		return l, nil
	case wire.StatusCancelled:
		return nil, failed("acquire", a.key, a.withdrawn(), ErrNotAcquired)
	}
	if a.spec.flags&wire.FlagTry != 0 {
		return nil, failed("acquire", a.key, "taken", ErrNotAcquired)
	}
	return nil, a.giveUp(errWaitOver)
}

// goOn prepares the next try after one that was not served. It fails if there
// is to be none.
func (a *acquisition) goOn(res *result) error {
	c, t := a.c, &a.retry
	if res.err == nil {
		// A waiter keeps its queue position through a redirect; a try has none.
		a.unsure = a.unsure || res.inDoubt || a.spec.flags&wire.FlagTry == 0
		a.open = a.unsure
		c.redirect(res)
		return nil
	}
	if res.err == errUnsent {
		return nil
	}
	if res.err == errDropped {
		a.unsure = true
		c.count.retries.Add(1)
		return c.dropped(t)
	}
	se, ok := res.err.(*ServerError)
	if ok && se.Code == wire.CodeUnavailable {
		if err := c.pause(t); err != nil {
			return se
		}
		return nil
	}
	if res.err != errBusy { // which nobody has seen
		a.open = a.unsure && ok && se.Code == wire.CodeLimit // a limit can apply before the ticket is looked up
	}
	return res.err
}
