package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/wire"
)

// Extend sets the lease to the given time from now, longer or shorter; zero means the
// server's default. It retries until it gets a response, ctx ends or the lock is lost.
// After a context error or ErrNoActive the outcome is unknown. It never reacquires a
// lock that has ended: the error is then ErrReleased or a *LostError.
//
// Until always reports the safe value. That is less than was asked for if an earlier,
// shorter extension went unanswered and may yet shorten the lease.
func (l *Lock) Extend(ctx context.Context, lease time.Duration) error {
	return l.extend(ctx, lease, 0)
}

// extend is Extend. It fails at a node that would ignore the required options.
func (l *Lock) extend(ctx context.Context, lease time.Duration, required wire.Options) error {
	leaseMS, err := milliseconds("lease", lease)
	if err != nil {
		return failed("extend", l.key, "", err)
	}
	if err := l.Err(); err != nil {
		return err
	}
	c := l.c
	t := c.newPatientRetry(ctx, instant(l.until.Load()))
	first, shorten := true, false
	_, err = c.repeat(&t, c.clock.now(), func(n *conn, now instant) (result, error) {
		switch {
		case required != 0 && !n.has(wire.FeatureOptions):
			return result{}, n.unsupported()
		case first:
			first, shorten = false, required == 0 && int64(now.add(milli(n.leaseMS(leaseMS)))) < l.until.Load()
		}
		if err := l.errAt(now); err != nil {
			return result{}, err
		}
		x, r := l.newExtension(n, now, leaseMS, shorten)
		t.until = instant(l.until.Load())
		return c.ask(&t, n, c.calls.get(l.key), &r, x, now)
	})
	if lost := l.Err(); lost != nil {
		return lost
	}
	if err != nil {
		return failed("extend", l.key, "", withContext(ctx, err))
	}
	if required == 0 {
		c.scheduler.mu.Lock()
		l.leaseMS = leaseMS
		c.scheduler.mu.Unlock()
	}
	return nil
}

// unsupported is the error of a request that n's node is too old for.
func (n *conn) unsupported() error {
	return fmt.Errorf("node %s is too old for an at-least extension: %w", n.name(), errors.ErrUnsupported)
}

// extension is one sending of an extension, and the owner of its response.
type extension struct {
	l       *Lock
	move    move
	leaseMS uint32 // as in the request
	lease   time.Duration
	plain   bool          // it can shorten the lease
	limit   time.Duration // see until.go; guarded by scheduler.mu
}

// newExtension prepares an extension that is about to be sent on n.
func (l *Lock) newExtension(n *conn, now instant, leaseMS uint32, shorten bool) (*extension, wire.Request) {
	x := &extension{l: l, move: l.beginMove(n), leaseMS: leaseMS, lease: milli(n.leaseMS(leaseMS)), plain: shorten || !n.has(wire.FeatureOptions)}
	r := wire.Request{Op: wire.OpExtend, Token: l.token, LeaseMS: leaseMS}
	if !x.plain {
		r.Options = wire.OptionAtLeast
	}
	l.extensionSent(x, now)
	return x, r
}

func (x *extension) finish(cl *call) {
	l, res := x.l, &cl.res
	l.extensionEnded(x, res, cl.sent)
	switch {
	case res.status == wire.StatusNone:
		l.deny()
	case res.status != wire.StatusExtended:
	case l.ended.Load() != nil: // it was lost here before the server heard of the extension
		l.returnLost(l.Err())
	default:
		l.confirmMove(res, x.move)
		l.c.count.extensions.Add(1)
		l.c.emit(Event{Kind: EventExtended, Key: l.key, Token: l.token})
	}
}

// deny ends every handle of l's grant, which a node says is not held.
func (l *Lock) deny() {
	w := &l.c.scheduler
	w.mu.Lock()
	handles := w.handlesLocked(l.token)
	w.mu.Unlock()
	for _, handle := range append(handles, l) {
		handle.lose(LostDenied)
	}
}
