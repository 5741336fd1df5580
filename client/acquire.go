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
// held: a late grant is released in the background (but see WithTicket).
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

	wait       instant // when the wait is over; 0 = never, or it has not begun
	fromCtx    bool    // it is ctx that says so
	repeat     bool    // the request may have been sent before
	asked      bool    // a node has had the request
	unsure     bool    // a dropped or redirected request may have left a grant or a waiter
	open       bool    // an earlier sending may still be granted, or hold its place
	confirming bool    // it has been repeated because its grant was late
}

// begin draws the ticket and takes the deadline from the context, once for all tries.
func (a *acquisition) begin() {
	a.retry.acquiring = true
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
	a.retry.patient = a.spec.isPatient(a.wait != 0)
	if a.spec.throughOutages {
		a.beginWait(a.c.clock.now())
	}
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
	res, err := a.c.repeat(&a.retry, a.c.clock.now(), a.try)
	if err != nil {
		return nil, a.giveUp(err)
	}
	return a.conclude(&res)
}

// resume goes on after a try of a batch whose result is not final.
func (a *acquisition) resume(res *result) (l *Lock, err error) {
	a.retry.acquiring = true
	a.record(res)
	if err = a.c.prepareRetry(&a.retry, res, 0); err != nil {
		err = a.giveUp(err)
	} else {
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
func (a *acquisition) try(n *conn, now instant) (res result, err error) {
	c := a.c
	a.beginWait(now)
	waitMS, over := a.waitMS(now)
	if over && a.asked && a.retry.since != 0 { // the wait ended while a node that serves was looked for
		return res, c.noActive()
	}
	if over && (a.asked || a.fromCtx || !a.spec.throughOutages) {
		return res, errWaitOver
	}
	if over { // the wait has run since the call, and must not keep a free key from it
		waitMS, a.wait = 1, now.add(time.Millisecond)
	}
	cl := c.calls.get(a.key)
	cl.pingEvery = n.pingInterval(&a.spec)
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
	if !cl.wait(a.retry.ctx.Done(), limit) && a.abandon(n, cl) {
		return res, a.stopped()
	}
	res = cl.res
	c.calls.put(cl)
	if res.status != wire.StatusGranted {
		c.steady(&a.retry, &res, now)
	}
	a.record(&res)
	return res, nil
}

// record notes what a try may have left on the server. It turns a grant that needs
// confirmation into errUnconfirmed, once.
func (a *acquisition) record(res *result) {
	se, refused := res.err.(*ServerError)
	switch {
	case res.status == wire.StatusMoved:
		// A waiter keeps its queue position through a redirect; a try has none.
		a.unsure = a.unsure || res.inDoubt || a.spec.flags&wire.FlagTry == 0
		a.open = a.unsure
	case res.err == errDropped:
		a.unsure = true
	case res.err == errBusy || refused && se.Code == wire.CodeUnavailable:
	case refused:
		a.open = a.unsure && se.Code == wire.CodeLimit // a limit can apply before the ticket is looked up
	case !a.confirming && a.unconfirmed(res):
		a.confirming, a.unsure, res.err = true, true, errUnconfirmed
	}
}

// unconfirmed reports whether res is a bound grant that took so long to arrive that the
// server may have seen its connection end, and the grace expire.
func (a *acquisition) unconfirmed(res *result) bool {
	return a.spec.flags&wire.FlagBound != 0 && res.status == wire.StatusGranted && res.heard >= res.base.add(res.conn.welcome.window)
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
