package redisproxy

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"holdfast/client"
)

// maxTTL is the longest lease that the protocol can express. The cluster has a lower limit.
const maxTTL = math.MaxUint32

// confirmLease is the at-least extension that confirms a grant. A grant with less than minConfirmedTTL
// left gets none, or frequent reads could keep it alive.
const (
	confirmLease    = time.Millisecond
	minConfirmedTTL = 10 // milliseconds
)

// action is what a commit does to a key. They run in this order, so that those which cannot be
// undone come after those which can fail for a conflict.
type action int

const (
	acquire action = iota
	verify         // the operation only read the key
	confirm        // it only read the key, and its client may conclude that it holds the lock
	lengthen
	shorten
	release
)

// step is the net effect of an operation on one key.
type step struct {
	*entry
	action    action
	key, name string // in Redis and in Holdfast
	stored    string // the encoded value
	token     uint64
	lease     time.Duration
	sentAt    time.Time // the lease began no earlier
}

// commit applies the effects in v. It returns errConflict, with t.known updated, if the operation
// must run again.
func (t *transaction) commit(ctx context.Context, v *view, reply any) error {
	steps, err := t.plan(v, reply)
	if err != nil || len(steps) == 0 {
		return err
	}
	if t.abandoned() { // the client may have moved on to a newer grant
		return errAbandoned
	}
	changedAny := false
	for i, s := range steps {
		if s.action == release {
			if err := t.releaseAll(ctx, steps[i:], changedAny); err != nil {
				return err
			}
			break
		}
		s.sentAt = time.Now()
		if err := t.apply(ctx, s); err != nil {
			return err
		}
		changedAny = changedAny || s.action != confirm
	}
	// A write to a closed connection usually succeeds, and a renewed grant cannot be withdrawn.
	if len(t.taken) > 0 && t.abandoned() {
		return errAbandoned
	}
	return t.renewSlow(ctx, steps)
}

// plan returns the steps for v in order, or an error if one of them is not allowed.
func (t *transaction) plan(v *view, reply any) ([]*step, error) {
	var steps []*step
	grantsTime := false
	for key, e := range v.entries {
		name, err := encodeKey(t.cfg.Prefix, t.db, key)
		if err != nil {
			return nil, err
		}
		s := &step{entry: e, action: verify, key: key, name: name, token: e.before.token}
		if e.changed && (e.held || e.before.held) {
			if err := t.planChange(s); err != nil {
				return nil, err
			}
			grantsTime = grantsTime || e.held
		} else if s.token != 0 && e.ttl >= minConfirmedTTL && (slices.Contains(t.args, e.value) || contains(reply, e.value)) {
			s.action, s.lease = confirm, confirmLease
		}
		steps = append(steps, s)
	}
	if !grantsTime {
		steps = slices.DeleteFunc(steps, func(s *step) bool { return s.action == verify })
	}
	slices.SortFunc(steps, func(a, b *step) int { return cmp.Or(cmp.Compare(a.action, b.action), cmp.Compare(a.key, b.key)) })
	return steps, nil
}

// contains reports whether value is reply or one of its elements.
func contains(reply any, value string) bool {
	if list, ok := reply.([]any); ok {
		return slices.ContainsFunc(list, func(element any) bool { return contains(element, value) })
	}
	return reply == value
}

func (t *transaction) planChange(s *step) (err error) {
	if s.lease = time.Duration(s.ttl) * time.Millisecond; s.ttl == noExpiry {
		s.lease = t.cfg.DefaultTTL
	}
	switch {
	case s.before.held && s.token == 0:
		return errorReply("NOPERM the key is held by another Holdfast client")
	case !s.held:
		s.action = release
	case s.before.held && s.value != s.before.value:
		return unsupported("the value of a held lock cannot be overwritten")
	case s.ttl > maxTTL:
		return errorReply("ERR the expiry is above the cluster's maximum lease")
	case s.lease == 0:
		return unsupported("a lock needs an expiry, or the proxy needs --default-ttl")
	case !s.before.held:
		s.action = acquire
		s.stored, err = encodeValue(s.value)
	case s.ttl != noExpiry && s.lease < time.Duration(s.before.ttl)*time.Millisecond-time.Since(s.before.askedAt):
		s.action = shorten
	default:
		s.action = lengthen
	}
	return err
}

func (t *transaction) apply(ctx context.Context, s *step) error {
	switch s.action {
	case acquire:
		return t.acquire(ctx, s)
	case verify:
		return t.verify(ctx, s)
	}
	return t.extend(ctx, s)
}

func (t *transaction) acquire(ctx context.Context, s *step) (err error) {
	if s.token, err = t.cluster.acquire(ctx, s.name, s.stored, s.lease); s.token == 0 {
		t.known[s.key] = grant{held: true, partial: true}
		return cmp.Or(err, errConflict)
	}
	t.taken = append(t.taken, s)
	return nil
}

// verify reads a key again, after the acquires. Of two scripts that each take one key only if the
// other is free, at least one then notices the other.
func (t *transaction) verify(ctx context.Context, s *step) error {
	now, err := t.read(ctx, s.key)
	if err == nil && (now.held != s.before.held || now.token != s.token && !s.before.partial) {
		delete(t.known, s.key)
		return errConflict
	}
	return err
}

func (t *transaction) extend(ctx context.Context, s *step) (err error) {
	if limit, ok := t.doubts.lookup(s.token); ok && s.lease > limit && s.action != confirm {
		return errorReply("ERR the lock cannot be extended that far: an unanswered request may still shorten or release it")
	}
	if s.action != shorten {
		err = t.cluster.lengthen(ctx, s.name, s.token, s.lease)
	} else {
		var inDoubt bool
		if inDoubt, err = t.cluster.shorten(ctx, s.name, s.token, s.lease); inDoubt {
			t.doubts.add(s.token, s.lease)
		}
	}
	if errors.Is(err, client.ErrNotHeld) {
		t.markEnded(s.key)
		return errConflict
	}
	return err
}

// releaseAll runs the release steps. A grant that has already ended is a conflict only if the commit
// has changed nothing. Otherwise the reply stands, as if it had been deleted when it was read.
func (t *transaction) releaseAll(ctx context.Context, steps []*step, changedAny bool) error {
	for _, s := range steps {
		slow := time.AfterFunc(slowCommand, func() { t.doubts.add(s.token, 0) }) // its client may give up
		err := t.cluster.client.Release(ctx, s.name, s.token)
		slow.Stop()
		switch {
		case err == nil:
			changedAny = true
		case errors.Is(err, client.ErrNotHeld):
			t.markEnded(s.key)
		default:
			t.doubts.add(s.token, 0)
			return err
		}
	}
	if !changedAny {
		return errConflict
	}
	return nil
}

// renewSlow restarts each lease of which a tenth may have passed, as in a failover. Redis replies at
// once, so many clients count a TTL from the reply. It fails rather than report a lease that may be
// over.
func (t *transaction) renewSlow(ctx context.Context, steps []*step) error {
	leases := slices.DeleteFunc(steps, func(s *step) bool { return s.action != acquire && s.action != lengthen })
	errs := make([]error, len(leases))
	var renewals sync.WaitGroup
	for i, s := range leases {
		if time.Since(s.sentAt) > s.lease/10 {
			s.sentAt = time.Now()
			renewals.Go(func() { errs[i] = t.cluster.lengthen(ctx, s.name, s.token, s.lease) })
		}
	}
	renewals.Wait()
	err := cmp.Or(errs...)
	if errors.Is(err, client.ErrNotHeld) || err == nil && slices.ContainsFunc(leases, func(s *step) bool { return time.Since(s.sentAt) >= s.lease }) {
		return errExpiredInFlight
	}
	return err
}
