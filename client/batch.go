package client

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"holdfast/wire"
)

// TryAcquireEach acquires those of keys that are free. Element i of the result is the
// lock on keys[i], or nil if that key is taken or was lost before the call ended. The
// requests are batched, which is several times cheaper than separate calls. After an
// error nothing is held, as with AcquireAll.
func (c *Client) TryAcquireEach(ctx context.Context, keys []string, opts ...AcquireOption) (Locks, error) {
	sp := spec{flags: wire.FlagTry}
	if err := sp.setAll(keys, opts); err != nil {
		return nil, err
	}
	locks, err := c.tryEach(ctx, keys, &sp, 0)
	if err != nil {
		c.awaitRollback(keys)
	}
	return locks, err
}

// setAll is set for many keys, with an error that is complete.
func (s *spec) setAll(keys []string, opts []AcquireOption) error {
	for _, key := range keys {
		if err := wire.CheckKey([]byte(key)); err != nil {
			return failed("acquire", key, "", err)
		}
	}
	err := s.set(opts)
	if err == nil && !s.ticket.IsZero() {
		err = errors.New("WithTicket: it names the attempt at one key; give each key its own by Acquire")
	}
	if err != nil {
		return fmt.Errorf("acquire %d keys: %w", len(keys), err)
	}
	s.keys = len(keys)
	return nil
}

// tryEach looks for a node that serves until then at most; 0 = no bound.
func (c *Client) tryEach(ctx context.Context, keys []string, sp *spec, until instant) (Locks, error) {
	retry := c.newRetry(ctx)
	_, bounded := ctx.Deadline()
	retry.until, retry.patient = until, sp.isPatient(bounded)
	locks := make(Locks, len(keys))
	for from := 0; from < len(keys); from += maxTogether {
		to := min(from+maxTogether, len(keys))
		t := tries{
			acquisition: acquisition{c: c, key: keys[from], spec: *sp, retry: retry},
			keys:        keys[from:to], locks: locks[from:to],
		}
		if err := t.run(); err != nil {
			locks.giveBack()
			return nil, err
		}
	}
	locks.dropLost(c.clock.now())
	return locks, nil
}

// dropLost removes the locks that have ended while the responses for others were awaited.
func (ls Locks) dropLost(now instant) {
	for i, l := range ls {
		if l == nil {
			continue
		}
		if err := l.errAt(now); err != nil {
			l.returnLost(err)
			ls[i] = nil
		}
	}
}

// tries are the attempts at several keys that go out together.
type tries struct {
	acquisition // what they have in common, and the key and ticket of the one in hand

	keys  []string
	locks Locks
	room  []Lock // for the next ones
	group *group
}

// attempt returns the one at keys[i], good until the next call.
func (t *tries) attempt(i int) *acquisition {
	t.key, t.spec.ticket = t.keys[i], t.group.calls[i].ticket
	return &t.acquisition
}

func (t *tries) run() error {
	c, ctx := t.c, t.retry.ctx
	if ctx.Err() != nil {
		return t.giveUp(errStopped)
	}
	c.count.acquires.Add(uint64(len(t.keys)))
	n, err := c.route(&t.retry)
	if err != nil {
		c.count.refused.Add(uint64(len(t.keys)))
		return t.giveUp(err)
	}
	t.send(n)
	var stopped error
	if !t.group.wait(ctx.Done()) {
		t.group.leave(func(i int, cl *call) bool { return t.attempt(i).abandon(n, cl) })
		stopped = t.stopped()
	}
	if err := t.conclude(); err != nil {
		return err
	}
	c.recycle(t.group)
	if stopped != nil {
		return t.giveUp(stopped)
	}
	return nil
}

// giveUp is acquisition's, for what happened to all alike.
func (t *tries) giveUp(err error) error {
	failure := t.acquisition.giveUp(err)
	failure.keys = t.spec.keys
	return failure
}

func (t *tries) send(n *conn) {
	c, sp := t.c, &t.spec
	t.group = c.newGroup(len(t.keys), func(i int) string { return t.keys[i] })
	pingEvery := n.pingInterval(sp)
	tickets := c.tickets.borrow()
	for _, cl := range t.group.calls { // also of those that can't be sent here: they go on with it
		cl.ticket, cl.pingEvery = tickets.next(), pingEvery
	}
	c.tickets.batches.Put(tickets)
	r := wire.Request{Op: wire.OpAcquire, Flags: sp.flags, LeaseMS: sp.leaseMS, Slots: sp.slots}
	n.sendAll(t.group, c.clock.now(), &r, func(_ int, cl *call) { r.Ticket = cl.ticket })
}

// conclude makes locks of the answers. An attempt that was neither granted nor
// refused goes on alone, as one of TryAcquire does.
func (t *tries) conclude() error {
	var alone []int
	granted, refused := uint64(0), uint64(0)
	for i, cl := range t.group.calls {
		if cl == nil { // given up
			refused++
			continue
		}
		switch res := &cl.res; {
		case !res.final() || t.unconfirmed(res):
			alone = append(alone, i)
			t.group.broken = true
			continue
		case res.status == wire.StatusGranted:
			t.grant(i, res)
		}
		if t.locks[i] != nil {
			granted++
		} else {
			refused++
		}
	}
	t.c.count.grants.Add(granted)
	t.c.count.refused.Add(refused)
	if alone == nil {
		return nil
	}
	return t.goOnAlone(alone)
}

// roomFor is how many Locks share their memory: allocated one by one they cost
// several times as much, but one that is kept keeps the others'.
const roomFor = 14

// grant makes the lock on keys[i], unless its lease was over before the grant arrived.
func (t *tries) grant(i int, res *result) {
	if len(t.room) == 0 {
		t.room = make([]Lock, roomFor)
	}
	if l := &t.room[0]; t.c.granted(t.attempt(i), res, l) == nil {
		t.locks[i], t.room = l, t.room[1:]
	}
}

// goOnAlone lets the attempts with those numbers go on at the same time.
func (t *tries) goOnAlone(numbers []int) error {
	errs := make([]error, len(numbers))
	var wg sync.WaitGroup
	for k, i := range numbers {
		a, cl := *t.attempt(i), t.group.calls[i]
		a.repeat = cl.id != 0 // else it was not sent
		a.asked, a.open = a.repeat, a.repeat
		wg.Go(func() { t.locks[i], errs[k] = a.resume(&cl.res) })
	}
	wg.Wait()
	return t.blame(errs)
}

// blame returns what ends them all: the refusal of a key, or else what happened
// to all alike.
func (t *tries) blame(errs []error) error {
	var alike *opError
	for _, err := range errs {
		var failure *opError
		var refusal *ServerError
		switch {
		case !errors.As(err, &failure) || t.retry.ctx.Err() == nil && errors.Is(err, ErrNotAcquired):
			continue // granted, or taken
		case errors.As(err, &refusal) && !errors.Is(err, ErrNoActive):
			return err
		}
		alike = failure
	}
	if alike == nil {
		return nil
	}
	alike.keys = t.spec.keys
	return alike
}
