package client

import (
	"context"
	"errors"

	"holdfast/wire"
)

// This file handles acquires that end without a lock.

// abandon cancels a request on n and leaves its response to a cleanup. It returns false
// if the response has arrived after all.
func (a *acquisition) abandon(n *conn, cl *call) bool {
	d, now := a.newCleanup(), a.c.clock.now()
	d.conn, d.callID = n, cl.id
	d.pendingConn, d.pendingSince = n, now
	d.state.AcquirePending = true
	if !n.withdraw(cl, d, now) {
		d.markDone()
		return false
	}
	a.needsCleanup = false
	a.c.registry.setAlarm(&d.alarm, now.add(recancelDelay))
	return true
}

// stopReason returns why the caller stopped waiting for the response.
func (a *acquisition) stopReason() error {
	switch {
	case a.retry.ctx.Err() != nil && a.unavailable != nil && a.spec.flags&wire.FlagTry != 0: // a wait may have been queued since
		return a.unavailable
	case a.retry.ctx.Err() != nil:
		return errStopped
	case a.c.closing.Load():
		return ErrClosed
	}
	return errWaitOver
}

// explainSilence is stopReason for a request to n. A node that does not end a wait is an outage:
// the key may be free.
func (a *acquisition) explainSilence(n *conn) error {
	if err := a.stopReason(); err != errWaitOver {
		return err
	}
	return &noActiveError{tried: n.endpoint.addr + ": no response"}
}

// giveUp builds the error of a failed acquire, and starts a cleanup if an earlier try may still be
// granted.
func (a *acquisition) giveUp(err error) *opError {
	if a.needsCleanup {
		a.newCleanup().start()
	}
	var causes []error
	detail := ""
	switch {
	case err == errWaitOver || err == errStopped:
		causes = append(causes, ErrNotAcquired)
		if a.spec.wait != 0 && !a.deadlineFromCtx && err == errWaitOver {
			detail = "not granted within " + a.spec.wait.String()
		}
	case a.wasSent && errors.Is(err, ErrNoActive) && (a.waitExpired() || a.retry.ctx.Err() != nil):
		causes = append(causes, ErrNotAcquired, err)
	default:
		causes = append(causes, err)
	}
	switch {
	case a.retry.ctx.Err() != nil:
		causes = append(causes, contextCauses(a.retry.ctx)...)
	case a.deadlineFromCtx && (err == errWaitOver || a.waitExpired()):
		causes = append(causes, context.DeadlineExceeded)
	}
	return &opError{op: "acquire", key: a.key, detail: detail, causes: causes}
}

// cancelledDetail explains why a node may cancel an acquire that this client did not cancel.
func (a *acquisition) cancelledDetail() string {
	if a.spec.userTicket {
		return "an operator removed it from the queue, or its ticket was reused"
	}
	return "an operator removed it from the queue"
}

// waitExpired reports whether the wait's deadline has passed.
func (a *acquisition) waitExpired() bool {
	return a.waitDeadline != 0 && a.c.clock.now() >= a.waitDeadline
}
