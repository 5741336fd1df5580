package main

import (
	"context"
	"fmt"
	"time"

	"holdfast/client"
)

// leaseLimits returns the server's default and maximum lease. If the connection has
// just ended, it waits for the next one.
func leaseLimits(ctx context.Context, c *client.Client, lock *client.Lock) (standard, limit time.Duration, err error) {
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

// extendBeforeStart makes up for a grant that was slow to arrive. It fails if the
// command would have to be ended as soon as it has started.
func extendBeforeStart(ctx context.Context, lock *client.Lock, s schedule) error {
	if time.Until(lock.Until()) >= s.extend {
		return nil
	}
	err := lock.Extend(ctx, s.lease)
	if lock.Err() != nil || err == nil && s.deadline(lock.Until()).Passed(time.Now()) {
		return exitWith(exitNotAcquired, fmt.Errorf("%q was granted, but too little of its lease of %s was left to start the command", lock.Key(), brief(s.lease)))
	}
	return err
}

// extender extends a lock on schedule until it is stopped or the lock ends.
type extender struct {
	extended chan struct{} // has an element if Until has moved
	cancel   context.CancelFunc
	done     chan struct{}
}

func startExtender(lock *client.Lock, s schedule) *extender {
	ctx, cancel := context.WithCancel(lock.Context())
	e := &extender{extended: make(chan struct{}, 1), cancel: cancel, done: make(chan struct{})}
	go e.run(ctx, lock, s)
	return e
}

func (e *extender) run(ctx context.Context, lock *client.Lock, s schedule) {
	defer close(e.done)
	for pause := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(time.Until(lock.Until())-s.extend, pause)):
		}
		if lock.Extend(ctx, s.lease) != nil { // it retries by itself, unless the server refuses
			pause = retryPause
			continue
		}
		pause = 0
		select {
		case e.extended <- struct{}{}:
		default:
		}
	}
}

// stop returns when no further extension can be sent. It may be called again.
func (e *extender) stop() {
	e.cancel()
	<-e.done
}
