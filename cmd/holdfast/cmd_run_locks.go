package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/client"
)

// runLock is one of run's locks.
type runLock struct {
	*client.Lock
	extender *extender
}

// runLocks are the locks that run has acquired, including those that it has lost since.
type runLocks []runLock

// keep extends lock on schedule from now on, and ends r.lost if the lock is lost.
func (r *runner) keep(lock *client.Lock) {
	r.locks = append(r.locks, runLock{lock, startExtender(lock, r.schedule)})
	context.AfterFunc(lock.Context(), func() { r.reportLoss(context.Cause(lock.Context())) })
}

// held returns the locks that have not ended.
func (ls runLocks) held() runLocks {
	return slices.DeleteFunc(slices.Clone(ls), func(l runLock) bool { return l.Err() != nil })
}

// firstToExpire returns the lock whose lease ends first. ls must not be empty.
func (ls runLocks) firstToExpire() runLock {
	return slices.MinFunc(ls, func(a, b runLock) int { return a.Until().Compare(b.Until()) })
}

// until returns the time up to which all leases run. ls must not be empty.
func (ls runLocks) until() time.Time { return ls.firstToExpire().Until() }

// each calls f for all locks and returns the first error. The calls are concurrent, so that their
// timeouts do not add up while no server responds.
func (ls runLocks) each(f func(runLock) error) error {
	errs := make([]error, len(ls))
	var calls sync.WaitGroup
	for i, l := range ls {
		calls.Go(func() { errs[i] = f(l) })
	}
	calls.Wait()
	return cmp.Or(errs...)
}

// release releases the lock, now or at the end of --hold-at-least. It returns an error if the lock
// was no longer held.
func (r *runner) release(ctx context.Context, l runLock) (notHeld error) {
	l.extender.stop()
	if err := l.Err(); err != nil {
		return err
	}
	remaining := time.Until(r.grantedAt.Add(r.flags.holdAtLeast))
	if remaining <= 0 {
		return r.app.releaseLock(ctx, l.Lock)
	}
	err := l.ReleaseAfter(ctx, remaining)
	if errors.Is(err, client.ErrNotHeld) {
		return err
	}
	if err != nil {
		r.warnings.warn("%v: the key may become free before --hold-at-least has passed", err)
	}
	return nil
}

// abandon releases the locks if the command could not be started.
func (r *runner) abandon(ctx context.Context) {
	r.locks.each(func(l runLock) error {
		l.extender.stop()
		return r.app.releaseLock(ctx, l.Lock)
	})
}
