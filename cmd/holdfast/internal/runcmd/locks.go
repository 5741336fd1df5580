package runcmd

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/lockcmd"
	"holdfast/cmd/holdfast/internal/supervise"
)

// runLock is one of run's locks.
type runLock struct {
	*client.Lock
	extender *extender
}

// stopExtending returns the refusal of the auth token, if that kept the lease from being extended.
func (l runLock) stopExtending() error {
	l.extender.stop()
	return l.extender.denial
}

// runLocks are the locks that run has acquired, including those that it has lost since.
type runLocks []runLock

// keep extends lock on schedule from now on, and reports its end.
func (r *runner) keep(lock *client.Lock) {
	r.locks = append(r.locks, runLock{lock, startExtender(lock, r.options.Schedule, time.Time{})})
	context.AfterFunc(lock.Context(), func() {
		r.losses <- context.Cause(lock.Context())
		r.reportLoss()
	})
}

func (ls runLocks) leases() (leases supervise.Leases) {
	for _, l := range ls {
		leases = append(leases, supervise.Lease{Key: l.Key(), Until: l.Until(), Held: l.Err() == nil})
	}
	return leases
}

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
		return lockcmd.ReleaseLock(ctx, r.app, l.Lock)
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
	var unused sync.WaitGroup
	unused.Go(func() { r.releaseUnused(ctx, r.ahead.locks) })
	r.locks.each(func(l runLock) error {
		l.extender.stop()
		return lockcmd.ReleaseLock(ctx, r.app, l.Lock)
	})
	unused.Wait()
}
