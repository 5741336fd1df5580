package client

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/wire"
)

// cleanup removes what nobody will use from the server: a grant, or an abandoned acquire
// that may still be granted. It is retried in the background like a release, and for as
// long. After that the lease has to end the lock.
//
// A ticket that the caller chose is different. A later call, in any process, may hold its
// grant, so neither the ticket nor the token is released. The cleanup only cancels on the
// request's own connection, and sends a conditional release there.
type cleanup struct {
	alarm

	// Static.
	c       *Client
	key     string
	request wire.Request // a release, or an acquire that looks the ticket up
	named   bool         // the ticket is the caller's
	had     uint64       // a grant of the ticket that is not to be released; 0 = none

	// Owned by the scheduler's goroutine.
	conn  *conn   // of the abandoned acquire; nil = there is none, or it has been cancelled again
	id    uint32  // and its id there
	until instant // no try after that; 0 = there has been none

	sent            atomic.Int64         // an instant: of the latest try
	pending         atomic.Pointer[conn] // and its connection, until a response comes there
	queued, settled atomic.Bool
}

// maxCleanups limits the cleanups in progress; more are left to their leases.
const maxCleanups = 1 << 17

// recancelTime is when an unanswered acquire is cancelled once more: a node whose responses
// wait for a standby may say "nothing pending" of one that it has only just queued.
const recancelTime = 200 * time.Millisecond

// lookupRequest returns the acquire that, followed by a cancel, clears a ticket. A grant
// is answered again, and a waiter is moved and withdrawn. If there is neither, at worst a
// free key is taken and released.
func lookupRequest(ticket wire.Ticket, flags wire.Flags, slots uint16, leaseMS uint32) wire.Request {
	flags = flags&(wire.FlagShared|wire.FlagBound) | wire.FlagTry | wire.FlagRetry
	return wire.Request{Op: wire.OpAcquire, Flags: flags, LeaseMS: leaseMS, Slots: slots, Ticket: ticket}
}

// cleanup returns a cleanup of a's ticket, not yet started.
func (a *acquisition) cleanup() *cleanup {
	sp := &a.spec
	return a.c.register(&cleanup{key: a.key, request: lookupRequest(sp.ticket, sp.flags, sp.slots, sp.leaseMS), named: sp.named})
}

// releaseLater releases a grant in the background, unless its ticket is the caller's.
func (c *Client) releaseLater(key string, token uint64, named bool) {
	c.register(&cleanup{key: key, request: wire.Request{Op: wire.OpRelease, Token: token}, named: named}).start()
}

// decline releases the grant in res, which no caller will see.
func (c *Client) decline(key string, res *result, named bool) {
	if !named || !res.conn.has(wire.FeatureOptions) {
		c.releaseLater(key, res.token, named)
		return
	}
	d, now := c.register(&cleanup{key: key, named: true}), c.clock.now()
	cl := c.calls.get(key)
	cl.named = true
	c.scheduler.set(&d.alarm, now.add(tryTime))
	if sent, _ := res.conn.post(cl, &wire.Request{Op: wire.OpRelease, Token: res.token, Options: wire.OptionConditional}, d, now); !sent.final() {
		d.settle()
	}
}

// register counts d, so that Close waits for it.
func (c *Client) register(d *cleanup) *cleanup {
	d.c, d.who = c, d
	w := &c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.owed) >= maxCleanups {
		d.settled.Store(true)
		c.count.abandoned.Add(1)
		return d
	}
	if w.owed == nil {
		w.owed = make(map[*cleanup]struct{})
	}
	w.owed[d] = struct{}{}
	return d
}

// settle ends a cleanup, whatever its outcome.
func (d *cleanup) settle() {
	if d.settled.Swap(true) {
		return
	}
	w := &d.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	w.removeLocked(&d.alarm)
	if delete(w.owed, d); len(w.owed) == 0 {
		w.owed = nil // a map never shrinks
	}
	if w.settled != nil {
		close(w.settled)
		w.settled = nil
	}
}

// cleanupWait is how long Close, or a batch that has failed, waits for a cleanup.
const cleanupWait = time.Second

// awaitCleanups waits until done, which runs under scheduler.mu, is true. It returns
// false if that takes longer than cleanupWait.
func (c *Client) awaitCleanups(done func() bool) bool {
	w := &c.scheduler
	timeout := time.After(cleanupWait)
	for {
		w.mu.Lock()
		if done() {
			w.mu.Unlock()
			return true
		}
		if w.settled == nil {
			w.settled = make(chan struct{})
		}
		settled := w.settled
		w.mu.Unlock()
		select {
		case <-settled:
		case <-timeout:
			return false
		}
	}
}

// awaitRollback waits until the keys of a failed batch are released, for as long as a node
// responds. It takes two rounds, because a cancel that meets a grant starts a release.
func (c *Client) awaitRollback(keys []string) {
	for range 2 {
		if c.pick() == nil {
			return
		}
		for _, d := range c.cleanupsOf(keys) {
			if !c.awaitCleanups(d.settled.Load) {
				return
			}
		}
	}
}

// cleanupsOf returns the cleanups of these keys that are in progress.
func (c *Client) cleanupsOf(keys []string) []*cleanup {
	c.scheduler.mu.Lock()
	all := slices.Collect(maps.Keys(c.scheduler.owed))
	c.scheduler.mu.Unlock()
	sorted := slices.Sorted(slices.Values(keys))
	return slices.DeleteFunc(all, func(d *cleanup) bool {
		_, found := slices.BinarySearch(sorted, d.key)
		return !found
	})
}

// start has d tried now.
func (d *cleanup) start() { d.c.scheduler.set(&d.alarm, d.c.clock.now()) }

// ring makes the next try, because the last has failed or its response is late.
func (d *cleanup) ring(now instant) (again instant) {
	switch {
	case d.settled.Load():
	case d.cancelAgain(now):
		return now.add(tryTime - recancelTime)
	case d.named:
		d.settle()
	case d.until != 0 && now >= d.until:
		d.giveUp(errLate)
	case !d.queued.Swap(true):
		d.until = cmp.Or(d.until, now.add(d.c.cfg.releaseFor))
		until := d.until
		d.c.cleanups.submit(func() { d.send(until) })
	}
	return 0
}

// cancelAgain cancels the abandoned acquire once more, and reports whether it was still pending.
func (d *cleanup) cancelAgain(now instant) (pending bool) {
	n := d.conn
	if n == nil {
		return false
	}
	d.conn = nil
	n.mu.Lock()
	if cl := n.table.at(d.id); cl == nil || cl.owner != owner(d) {
		n.mu.Unlock()
		return false
	}
	n.cancelLocked(d.id, now)
	n.unlockAndWrite()
	return true
}

// send sends one try as soon as there is a connection.
func (d *cleanup) send(until instant) {
	c := d.c
	t := c.newPatientRetry(c.ctx, until)
	_, err := c.repeat(&t, c.clock.now(), func(n *conn, now instant) (result, error) {
		if d.settled.Load() {
			return result{}, nil
		}
		if silent := d.pending.Swap(n); silent != nil {
			silent.doubt()
		}
		d.sent.Store(int64(now))
		d.queued.Store(false)
		c.scheduler.set(&d.alarm, now.add(tryTime))
		cl, r := c.calls.get(d.key), d.request
		cl.cancelled = r.Op == wire.OpAcquire
		return n.post(cl, &r, d, now)
	})
	if err != nil {
		d.giveUp(err)
	}
}

// finish takes the response to a try, to the abandoned acquire or to the conditional release.
func (d *cleanup) finish(cl *call) {
	res := &cl.res
	d.pending.CompareAndSwap(res.conn, nil)
	if res.status == wire.StatusGranted && res.token != d.had {
		d.c.decline(d.key, res, d.named)
	}
	if res.final() {
		if cl.op == wire.OpRelease || int64(cl.sent) >= d.sent.Load() { // else a later lookup may yet be granted
			d.settle()
		}
		return
	}
	next, err := d.c.nextTry(res, cl.sent)
	if err == nil {
		d.c.scheduler.set(&d.alarm, next)
		return
	}
	if !errors.Is(err, ErrMismatch) { // tickets are looked up before slots, so this one holds nothing
		d.c.cfg.log.Warn("cannot release", "key", d.key, "err", err)
	}
	d.settle()
}

func (d *cleanup) giveUp(err error) {
	if !d.settled.Load() {
		d.c.count.abandoned.Add(1)
		d.c.cfg.log.Warn("gave up releasing; the lease will end it", "key", d.key, "token", d.request.Token, "err", err)
	}
	d.settle()
}
