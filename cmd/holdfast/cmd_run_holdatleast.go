package main

import (
	"context"
	"errors"
	"math"
	"time"

	"holdfast/client"
)

// minFinalLease is the shortest remainder of --hold-at-least that is set as a lease; a shorter one
// is slept through. The client would report a lease that expires before the response arrives as a
// lost lock.
const minFinalLease = time.Second

// releaseOrLetExpire releases the lock, or sets its lease to expire at the end of --hold-at-least.
// It returns an error if the lock was no longer held.
func (r *runner) releaseOrLetExpire(ctx context.Context, l runLock) (notHeld error) {
	defer l.extender.stop()
	if err := l.Err(); err != nil {
		return err
	}
	remaining := time.Until(r.grantedAt.Add(r.flags.holdAtLeast))
	if remaining < minFinalLease {
		time.Sleep(remaining)
		l.extender.stop()
		return r.app.releaseLock(ctx, l.Lock)
	}
	l.extender.stop()
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	err := l.Extend(ctx, remaining)
	if errors.Is(err, client.ErrNotHeld) {
		return err
	}
	if err != nil {
		r.warnings.warn("%v: the key may become free before --hold-at-least has passed", err)
	}
	r.app.logLevel.Set(math.MaxInt) // closing the client would log the lock as lost
	return nil
}
