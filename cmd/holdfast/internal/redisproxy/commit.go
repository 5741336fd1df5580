package redisproxy

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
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
	key, name string    // in Redis and in Holdfast
	queue     *keyQueue // nil if the request has stepped aside there
	stored    string    // the encoded value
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
	if err != nil {
		return err
	}
	steps = slices.DeleteFunc(steps, func(s *step) bool {
		s.queue = t.turn.queue(s.key)
		return s.queue == nil && (s.action == verify || (s.action == confirm && slices.Contains(t.confirmedAhead, s.key)))
	})
	if len(steps) == 0 {
		return nil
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
	for len(steps) > 0 && steps[0].action != release {
		// The first acquire goes alone, so that of two scripts that want the same keys one gets them all.
		n := 1
		for n < len(steps) && steps[n].action == steps[0].action && (steps[0].action != acquire || changedAny) {
			n++
		}
		batch := steps[:n]
		if err := t.concurrently(n, func(i int) error { return t.apply(ctx, batch[i]) }); err != nil {
			return err
		}
		if a := batch[0].action; a != verify && a != confirm {
			leases = append(leases, batch...)
		}
		steps, changedAny = steps[n:], changedAny || batch[0].action != confirm
	}
	if len(steps) > 0 {
		if err := t.releaseAll(ctx, steps, changedAny); err != nil {
			return err
		}
	}
	for _, s := range leases {
		s.entry, s.queue = nil, nil // the reply may wait for long
	}
	t.leases = leases
	return nil
}

// checkOrder returns an error if a step could contradict a command that has not finished, or has
// arrived later: see promises and checkAge.
func (t *transaction) checkOrder(steps []*step) (conflict error) {
	for _, s := range steps {
		switch {
		case s.queue == nil:
			return errOvertaken
		case (s.action == lengthen || s.action == shorten) && !t.promises.mayPromise(s.token, s.lease):
			return errInDoubt
		case (s.action == shorten || s.action == release) && !t.promises.mayRevoke(s.token, t.request):
			return errOvertaken
		case s.action >= lengthen:
			if err := t.checkAge(s); err == errConflict {
				conflict = err
			} else if err != nil {
				return err
			}
		}
	}
	t.hasReadAgain = t.hasReadAgain || conflict != nil
	return conflict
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
		} else if t.needsConfirmation(t.reply, e.before) {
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

// needsConfirmation reports whether the client may conclude from reply that g is its own.
func (r *request) needsConfirmation(reply any, g grant) bool {
	return g.token != 0 && g.ttl >= minConfirmedTTL && (slices.Contains(r.args, g.value) || contains(reply, g.value))
}

// contains reports whether value is reply or one of its elements.
func contains(reply any, value string) bool {
	if list, ok := reply.([]any); ok {
		return slices.ContainsFunc(list, func(element any) bool { return contains(element, value) })
	}
	return reply == value
}

func (t *transaction) planChange(s *step) (err error) {
	s.lease = time.Duration(s.ttl) * time.Millisecond
	if s.ttl == noExpiry {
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
