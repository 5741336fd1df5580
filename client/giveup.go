package client

import (
	"context"
	"errors"
)

// How an acquire ends without a lock.

// abandon cancels a request on n and leaves its response to a cleanup. It returns false
// if the response has arrived after all.
func (a *acquisition) abandon(n *conn, cl *call) bool {
	d, now := a.cleanup(), a.c.clock.now()
	d.conn, d.id = n, cl.id
	if !n.withdraw(cl, d, now) {
		d.settle()
		return false
	}
	a.open = false
	a.c.scheduler.set(&d.alarm, now.add(recancelTime))
	return true
}

// stopped is why the request was given up.
func (a *acquisition) stopped() error {
	switch {
	case a.retry.ctx.Err() != nil:
		return errStopped
	case a.c.closing.Load():
		return ErrClosed
	}
	return errWaitOver
}

// giveUp makes the error of an acquire that ends without an answer, and sees to
// it that what was sent does not end in a grant.
func (a *acquisition) giveUp(err error) *opError {
	if a.open {
		a.cleanup().start()
	}
	var causes []error
	detail := ""
	switch {
	case err == errWaitOver || err == errStopped:
		causes = append(causes, ErrNotAcquired)
		if a.spec.wait != 0 && !a.fromCtx && err == errWaitOver {
			detail = "not granted within " + a.spec.wait.String()
		}
	case a.asked && errors.Is(err, ErrNoActive) && (a.over() || a.retry.ctx.Err() != nil):
		causes = append(causes, ErrNotAcquired, err)
	default:
		causes = append(causes, err)
	}
	switch {
	case a.retry.ctx.Err() != nil:
		causes = append(causes, contextCauses(a.retry.ctx)...)
	case a.fromCtx && (err == errWaitOver || a.over()):
		causes = append(causes, context.DeadlineExceeded)
	}
	return &opError{op: "acquire", key: a.key, detail: detail, causes: causes}
}

// withdrawn is why a node may withdraw an acquire that nobody has cancelled.
func (a *acquisition) withdrawn() string {
	if a.spec.named {
		return "an operator removed it from the queue, or its ticket was reused"
	}
	return "an operator removed it from the queue"
}

// over says whether the wait has passed.
func (a *acquisition) over() bool { return a.wait != 0 && a.c.clock.now() >= a.wait }
