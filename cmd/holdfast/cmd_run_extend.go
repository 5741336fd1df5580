package main

import (
	"context"
	"fmt"
	"time"

	"holdfast/client"
)

// leaseLimits returns the server's default and maximum lease. If the connection has just closed, it
// waits for the next one.
func leaseLimits(ctx context.Context, c *client.Client, lock *client.Lock) (defaultLease, maxLease time.Duration, err error) {
	ctx, cancel := context.WithDeadline(ctx, lock.Until())
	defer cancel()
	for err == nil {
		if s := c.Status(); s.MaxLease > 0 {
			return s.DefaultLease, s.MaxLease, nil
		}
		err = c.Ready(ctx)
	}
	return 0, 0, err
}

// extendBeforeStart extends the lease if the grant arrived so late that an extension is already
// due. It fails if too little of the lease is left to start the command.
func extendBeforeStart(ctx context.Context, lock *client.Lock, s leaseSchedule) error {
	if time.Until(lock.Until()) >= s.extendAtRemaining {
		return nil
	}
	err := lock.Extend(ctx, s.lease)
	if lock.Err() != nil || (err == nil && s.deadline(lock.Until()).Passed(time.Now())) {
		return exitWith(exitNotAcquired, fmt.Errorf("%q was granted, but too little of its lease of %s was left to start the command", lock.Key(), shortDuration(s.lease)))
	}
	return err
}

// onClientEvent notifies supervise of every successful extension, including one whose call has
// timed out.
func (r *runner) onClientEvent(e client.Event) {
	r.explainer.onClientEvent(e)
	if e.Kind == client.EventExtended {
		select {
		case r.extensionNotices <- struct{}{}:
		default:
		}
	}
}

// extender extends a lock on schedule until it is stopped or the lock is released or lost.
type extender struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func startExtender(lock *client.Lock, s leaseSchedule) *extender {
	ctx, cancel := context.WithCancel(lock.Context())
	e := &extender{cancel: cancel, done: make(chan struct{})}
	go e.run(ctx, lock, s)
	return e
}

func (e *extender) run(ctx context.Context, lock *client.Lock, s leaseSchedule) {
	defer close(e.done)
	// The timeout is short so that the client abandons an unresponsive connection in time. It is a
	// multiple of retryPause, so that errors are retried at the same rate within and across calls.
	timeout := max(min(s.lease/6, time.Second).Truncate(retryPause), retryPause)
	for pause := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(time.Until(lock.Until())-s.extendAtRemaining, pause)):
		}
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		pause = 0
		if lock.Extend(attemptCtx, s.lease) != nil && attemptCtx.Err() == nil { // the server refused the extension
			pause = retryPause
		}
		cancel()
	}
}

// stop returns once no further extension can be sent. It is idempotent.
func (e *extender) stop() {
	e.cancel()
	<-e.done
}
