package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"holdfast/wire"
)

// MaxAnyKeys is the most keys that AcquireAny accepts. Each can take a place in a queue.
const MaxAnyKeys = 64

// AcquireAny acquires exactly one of keys; Lock.Key tells which. It tries them one at a time in random
// order, so it costs one request if all are free. If all are taken, it waits in every queue, keeps
// the first grant and withdraws from the other queues. A second grant is released in the background,
// and reaches no callback or observer.
//
// There must be 1 to MaxAnyKeys distinct keys. Options and errors are those of Acquire, with one
// wait for all keys. Each key is tried once even if WithWait ends first, and WithWait(0) does only
// that. WithTicket is not allowed, nor is WithResize together with WithWeight. Each try and each
// wait counts as an acquire in Counters.
//
// Give concurrent calls a label each with WithLockOwner. The search for deadlocks takes those that
// share one for a single job, which holds one key and waits for the others.
//
// If a node refuses one of the keys, or an operator removes one of the waits, the call fails. A call
// that fails has left all queues, unless no node responds for a second; that then continues in the
// background.
func (c *Client) AcquireAny(ctx context.Context, keys []string, opts ...AcquireOption) (*Lock, error) {
	s := anyAcquire{c: c, ctx: ctx, keys: slices.Clone(keys), spec: acquireSpec{patient: c.cfg.patient}}
	if err := s.applyOptions(opts); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(keys, func(key string) bool { return !c.waitsForItself(ctx, key, &s.spec) }) {
		return nil, newOpError("acquire", keys[0], "", errWaitsForItself)
	}
	rand.Shuffle(len(s.keys), func(i, j int) { s.keys[i], s.keys[j] = s.keys[j], s.keys[i] })
	l, err := s.run()
	if err != nil {
		c.awaitRollback(keys)
	}
	return l, err
}

// anyAcquire is the state of one AcquireAny call.
type anyAcquire struct {
	c     *Client
	ctx   context.Context
	keys  []string
	spec  acquireSpec
	until instant // end of WithWait; 0 = unlimited, left to ctx, or not started
}

// keyOutcome is how the requests for one key have ended. A grant in it is not a Lock yet, so nothing
// extends or reports it.
type keyOutcome struct {
	*acquisition
	res result
	err error
}

func (o *keyOutcome) is(status wire.Status) bool { return o.err == nil && o.res.status == status }

// applyOptions validates the keys and applies opts. Its error is ready to return to the user.
func (s *anyAcquire) applyOptions(opts []AcquireOption) error {
	refuse := func(reason string) error { return fmt.Errorf("acquire %d keys: %s", len(s.keys), reason) }
	if len(s.keys) == 0 || len(s.keys) > MaxAnyKeys {
		return refuse(fmt.Sprintf("AcquireAny takes 1 to %d", MaxAnyKeys))
	}
	var wait AcquireOption // the last one counts
	var others []AcquireOption
	for _, o := range opts {
		switch o.kind {
		case optionHoldAtLeast:
			return refuse("WithHoldAtLeast: a second caller would repeat the work under another key")
		case optionWait:
			wait = o
		default:
			others = append(others, o)
		}
	}
	if wait.kind == optionWait && wait.value == 0 {
		s.spec.flags, wait = wire.FlagTry, AcquireOption{}
	}
	if err := s.spec.applyBatchOptions(s.keys, append(others, wait)); err != nil {
		return err
	}
	if s.spec.weight > 0 && s.spec.flags&wire.FlagResize != 0 { // each of two callers could fit only where the other heads the queue
		return refuse("WithResize: together with WithWeight, the waits could look like a deadlock")
	}
	return checkDistinct(s.keys)
}

func (s *anyAcquire) run() (*Lock, error) {
	if s.ctx.Err() != nil {
		return nil, &opError{op: "acquire", key: s.keys[0], keyCount: len(s.keys), causes: append([]error{ErrNotAcquired}, contextCauses(s.ctx)...)}
	}
	for i, key := range s.keys {
		o := s.request(s.ctx, key, true)
		if s.until == 0 && !o.deadlineFromCtx {
			s.until = o.waitDeadline
		}
		mayWait := s.spec.flags&wire.FlagTry == 0 && !o.waitExpired()
		if !o.is(wire.StatusNotGranted) || (i == len(s.keys)-1 && !mayWait) {
			return s.finish(o)
		}
		o.discard()
	}
	return s.finish(s.awaitFirst())
}

// request asks for one key, with the retries of an Acquire.
func (s *anyAcquire) request(ctx context.Context, key string, noQueue bool) *keyOutcome {
	c := s.c
	c.counters.acquires.Add(1)
	o := &keyOutcome{acquisition: &acquisition{c: c, key: key, spec: s.spec, retry: c.newRetry(ctx), waitDeadline: s.until, noQueue: noQueue}}
	o.begin()
	o.res, o.err = c.runWithRetry(&o.retry, c.clock.now(), o.try)
	return o
}

// awaitFirst waits in every queue until one wait ends, in whatever way, and abandons the others.
func (s *anyAcquire) awaitFirst() *keyOutcome {
	if s.c.delayClose() { // or Close could miss the release of a spare grant
		defer s.c.interruptedCallers.Done()
	}
	ctx, cancel := context.WithCancel(s.ctx)
	outcomes := make(chan *keyOutcome)
	for _, key := range s.keys {
		go func() { outcomes <- s.request(ctx, key, false) }()
	}
	first := <-outcomes
	cancel()
	for range len(s.keys) - 1 { // a cancelled request does not wait for the node
		(<-outcomes).discard()
	}
	first.retry.ctx = s.ctx
	return first
}

// discard removes whatever the requests have left on the server, in the background.
func (o *keyOutcome) discard() {
	o.c.counters.notGranted.Add(1)
	switch {
	case o.is(wire.StatusGranted):
		o.c.releaseLater(o.key, o.res.token, false)
	case o.err != nil:
		o.giveUp(o.err)
	default:
		o.handleResult(&o.res)
	}
}

// finish turns the deciding outcome into the result of the call. An error names the key only if it is
// about that key.
func (s *anyAcquire) finish(o *keyOutcome) (l *Lock, err error) {
	if o.err != nil {
		err = o.giveUp(o.err)
	} else {
		l, err = o.handleResult(&o.res)
	}
	if err != nil {
		s.c.counters.notGranted.Add(1)
		_, refused := o.err.(*ServerError)
		if failure, ok := err.(*opError); ok && (o.is(wire.StatusNotGranted) || (o.err != nil && !refused)) {
			failure.keyCount = len(s.keys)
		}
		return nil, err
	}
	if lost, ok := errors.AsType[*LostError](l.Err()); ok { // while the other waits were abandoned
		l.releaseExpired(lost)
		return nil, newOpError("acquire", o.key, "", ErrNotAcquired, lost)
	}
	return l, nil
}
