package redisproxy

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"holdfast/client"
)

// This file makes the request of each step. Steps with the same action run concurrently.

func (t *transaction) apply(ctx context.Context, s *step) (err error) {
	s.sentAt = time.Now()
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
		t.markEnded(s)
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
	if g, ok := t.turn.observed(s.queue); !ok || !g.held {
		_, err = t.turn.observe(s.queue, func() (_ grant, err error) {
			s.token, err = t.cluster.acquire(ctx, s.name, s.stored, s.lease)
			return takenGrant, err
		})
	}
	if err == nil && s.token == 0 {
		t.setKnown(s.key, takenGrant)
		return errConflict
	}
	s.queue.forget()
	if err == nil {
		t.promises.addLease(s.token, t.request)
		t.markLate(s.queue)
		t.remember(s)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.taken = append(t.taken, s)
	}
	return err
}

// remember records the lease that a step has just set.
func (t *transaction) remember(s *step) {
	t.own.put(s.queue.queueKey, s.token, ownLease{s.value, s.sentAt.Add(s.lease), time.Now().Add(s.lease)})
}

// verify reads a key again, after the acquires. Of two scripts that each take one key only if the
// other is free, at least one then notices the other.
func (t *transaction) verify(ctx context.Context, s *step) error {
	now, err := t.read(ctx, s.queue)
	t.mu.Lock()
	defer t.mu.Unlock()
	now = t.hideNewerLocked(s.key, now)
	if err == nil && (now.held != s.before.held || (now.token != s.token && !s.before.partial)) {
		delete(t.known, s.key)
		return errConflict
	}
	return err
}

func (t *transaction) confirm(ctx context.Context, s *step) (err error) {
	if s.queue.confirmed != s.token {
		if err = t.cluster.lengthen(ctx, s.name, s.token, s.lease); err == nil {
			s.queue.confirmed = s.token
		}
	}
	return err
}

func (t *transaction) lengthen(ctx context.Context, s *step) error {
	s.queue.forget()
	t.promises.addLease(s.token, t.request)
	err := t.cluster.lengthen(ctx, s.name, s.token, s.lease)
	isRemembered := t.own.lengthen(s.queue.queueKey, s, s.sentAt, err)
	if err != nil {
		return err
	}
	if !isRemembered {
		t.remember(s)
	}
	t.own.update(s.queue.queueKey, s.token, func(g *ownGrant) { // the lease that was read may be the longer one
		end := s.before.askedAt.Add(time.Duration(s.before.ttl) * time.Millisecond)
		g.until, g.latest = later(g.until, end), later(g.latest, end.Add(s.before.roundTrip+time.Millisecond)) // ttl is rounded down
	})
	return nil
}

func (t *transaction) shorten(ctx context.Context, s *step) error {
	s.queue.forget()
	t.supersede(s.token)
	t.promises.addLease(s.token, t.request)
	inDoubt, err := t.cluster.shorten(ctx, s.name, s.token, s.lease)
	if inDoubt {
		t.promises.addDoubt(s.token, s.lease)
	}
	if err == nil {
		t.remember(s)
	} else {
		t.own.mayShorten(s.queue.queueKey, s)
	}
	return err
}

// releaseAll runs the release steps. A grant that has already ended is a conflict only if the commit
// has changed nothing. Otherwise the reply stands, as if it had been deleted when it was read.
func (t *transaction) releaseAll(ctx context.Context, steps []*step, changedAny bool) error {
	var released atomic.Bool
	err := t.concurrently(len(steps), func(i int) error {
		err := t.release(ctx, steps[i])
		if err == nil {
			released.Store(true)
		}
		return err
	})
	if err == errConflict && (changedAny || released.Load()) {
		return nil
	}
	return err
}

func (t *transaction) release(ctx context.Context, s *step) error {
	s.queue.forget()
	t.supersede(s.token)
	inDoubt, err := t.cluster.client.TryRelease(ctx, s.name, s.token)
	switch notHeld := errors.Is(err, client.ErrNotHeld); {
	case notHeld && !inDoubt:
		t.markEnded(s)
		return errConflict
	case notHeld:
		t.unconfirmedRelease.Store(true)
	case err != nil:
		t.promises.addDoubt(s.token, 0)
		if name, token := s.name, s.token; ctx.Err() != nil { // the client gets its error now, but the key should not stay held
			t.trySpawn(&t.conn.requests, func() { t.cluster.client.Release(ctx, name, token) })
		}
		return err
	}
	t.turn.settle(s.queue, func(*turn) {}) // the grant that they found has not expired
	t.own.remove(s.queue.queueKey)
	return nil
}
