package redisproxy

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/client"
	"holdfast/internal/redisproxy/resp"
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

	// For the renewal before the reply.
	superseded atomic.Bool // a later command of the connection shortens or releases the grant
	renewalErr error
}

// commit applies the effects in v. It returns errConflict, with t.known updated, if the operation
// must run again.
func (t *transaction) commit(ctx context.Context, v *view) error {
	steps, err := t.plan(v)
	if err != nil || len(steps) == 0 {
		return err
	}
	if steps[len(steps)-1].action == release {
		if err := t.awaitEarlierAcquires(ctx); err != nil {
			return err
		}
	}
	if err := t.checkOrder(steps); err != nil {
		return err
	}
	var leases []*step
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
		if s.action != verify && s.action != confirm {
			leases, s.entry = append(leases, s), nil
		}
		changedAny = changedAny || s.action != confirm
	}
	t.leases = leases
	return nil
}

// checkOrder returns an error if a step could contradict a command that has not finished, or has
// arrived later: see promises.
func (t *transaction) checkOrder(steps []*step) error {
	for _, s := range steps {
		switch {
		case (s.action == lengthen || s.action == shorten) && !t.promises.mayPromise(s.token, s.lease):
			return errInDoubt
		case (s.action == shorten || s.action == release) && !t.promises.mayRevoke(s.token, t.request):
			return errOvertaken
		}
	}
	return nil
}

// plan returns the steps for v in order, or an error if one of them is not allowed.
func (t *transaction) plan(v *view) ([]*step, error) {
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
		} else if s.token != 0 && e.ttl >= minConfirmedTTL && (slices.Contains(t.args, e.value) || contains(t.reply, e.value)) {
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
		return resp.Refusal("NOPERM the key is held by another Holdfast client")
	case !s.held:
		s.action = release
	case s.before.held && s.value != s.before.value:
		return resp.Unsupported("the value of a held lock cannot be overwritten")
	case s.ttl > maxTTL:
		return resp.Refusal(resp.CodeRefused + " the expiry is above the cluster's maximum lease")
	case s.lease == 0:
		return resp.Unsupported("a lock needs an expiry, or the proxy needs --default-ttl")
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

func (t *transaction) apply(ctx context.Context, s *step) (err error) {
	switch s.action {
	case acquire:
		return t.acquire(ctx, s)
	case verify:
		return t.verify(ctx, s)
	case confirm:
		err = t.confirm(ctx, s)
	case lengthen:
		err = t.lengthen(ctx, s)
	case shorten:
		err = t.shorten(ctx, s)
	}
	if errors.Is(err, client.ErrNotHeld) {
		t.turn.forget(s.key)
		t.markEnded(s.key)
		return errConflict
	}
	return err
}

// takenGrant is what a refused acquire shows of a key.
var takenGrant = grant{held: true, partial: true}

func (t *transaction) acquire(ctx context.Context, s *step) (err error) {
	if t.conn.broken.Load() {
		return errClientLeft
	}
	if g, ok := t.turn.observed(s.key); !ok || !g.held {
		_, err = t.turn.observe(s.key, func() (_ grant, err error) {
			s.token, err = t.cluster.acquire(ctx, s.name, s.stored, s.lease)
			return takenGrant, err
		})
	}
	if err == nil && s.token == 0 {
		t.known[s.key] = takenGrant
		return errConflict
	}
	if t.turn.forget(s.key); err == nil {
		t.promises.addLease(s.token, t.request)
		t.taken = append(t.taken, s)
	}
	return err
}

// verify reads a key again, after the acquires. Of two scripts that each take one key only if the
// other is free, at least one then notices the other.
func (t *transaction) verify(ctx context.Context, s *step) error {
	now, err := t.read(ctx, s.key)
	if now = t.hideNewer(s.key, now); err == nil && (now.held != s.before.held || now.token != s.token && !s.before.partial) {
		delete(t.known, s.key)
		return errConflict
	}
	return err
}

func (t *transaction) confirm(ctx context.Context, s *step) (err error) {
	if q := t.turn.queue(s.key); q.confirmed != s.token {
		if err = t.cluster.lengthen(ctx, s.name, s.token, s.lease); err == nil {
			q.confirmed = s.token
		}
	}
	return err
}

func (t *transaction) lengthen(ctx context.Context, s *step) error {
	t.turn.forget(s.key)
	t.promises.addLease(s.token, t.request)
	return t.cluster.lengthen(ctx, s.name, s.token, s.lease)
}

func (t *transaction) shorten(ctx context.Context, s *step) error {
	t.turn.forget(s.key)
	t.supersede(s.token)
	t.promises.addLease(s.token, t.request)
	inDoubt, err := t.cluster.shorten(ctx, s.name, s.token, s.lease)
	if inDoubt {
		t.promises.addDoubt(s.token, s.lease)
	}
	return err
}

// releaseAll runs the release steps. A grant that has already ended is a conflict only if the commit
// has changed nothing. Otherwise the reply stands, as if it had been deleted when it was read.
func (t *transaction) releaseAll(ctx context.Context, steps []*step, changedAny bool) error {
	for _, s := range steps {
		if ctx.Err() != nil { // Release would ignore it
			return context.Cause(ctx)
		}
		t.turn.forget(s.key)
		t.supersede(s.token)
		switch err := t.cluster.release(ctx, s.name, s.token); {
		case err == nil:
			changedAny = true
		case errors.Is(err, client.ErrNotHeld):
			t.markEnded(s.key)
		default:
			t.promises.addDoubt(s.token, 0)
			return err
		}
	}
	if !changedAny {
		return errConflict
	}
	return nil
}
