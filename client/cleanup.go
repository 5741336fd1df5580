package client

import (
	"errors"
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
	alarm // while a request that was sent before the start is unanswered

	// Static.
	c       *Client
	key     string
	request wire.Request // a release, or an acquire that looks the ticket up
	named   bool         // the ticket is the caller's
	had     uint64       // a grant of the ticket that is not to be released; 0 = none
	conn    *conn        // of the abandoned acquire; nil = none is pending, or it has been cancelled again
	id      uint32       // and its id there

	started, settled atomic.Bool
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
	cl.owner, cl.named = d, true
	if res.conn.send(cl, &wire.Request{Op: wire.OpRelease, Token: res.token, Options: wire.OptionConditional}, now) != nil {
		c.calls.put(cl)
		d.settle()
		return
	}
	c.scheduler.set(&d.alarm, now.add(tryTime))
}

// register counts d, so that Close waits for it.
func (c *Client) register(d *cleanup) *cleanup {
	d.c, d.who = c, d
	c.scheduler.mu.Lock()
	defer c.scheduler.mu.Unlock()
	if c.scheduler.owed >= maxCleanups {
		d.settled.Store(true)
		c.count.abandoned.Add(1)
		return d
	}
	c.scheduler.owed++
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
	if w.owed--; w.owed == 0 && w.clear != nil {
		close(w.clear)
		w.clear = nil
	}
}

// settleAll waits until no cleanup is in progress, for at most d.
func (c *Client) settleAll(d time.Duration) {
	w := &c.scheduler
	w.mu.Lock()
	if w.owed == 0 {
		w.mu.Unlock()
		return
	}
	w.clear = make(chan struct{})
	cleared := w.clear
	w.mu.Unlock()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-cleared:
	case <-timer.C:
	}
}

// finish takes the response to the abandoned acquire or the conditional release.
func (d *cleanup) finish(cl *call) {
	switch res := &cl.res; {
	case res.status == wire.StatusGranted:
		d.c.decline(d.key, res, d.named)
		d.settle()
	case !res.final():
		d.start()
	case !d.started.Load(): // otherwise the lookup may have taken the waiter over
		d.settle()
	}
}

// ring acts when that response is late: it cancels again, and then starts the retries.
func (d *cleanup) ring(now instant) (again instant) {
	n := d.conn
	if n == nil {
		d.start()
		return 0
	}
	d.conn = nil
	n.mu.Lock()
	if cl := n.table.at(d.id); cl != nil && cl.owner == owner(d) {
		n.cancelLocked(d.id, now)
	}
	n.unlockAndWrite()
	return now.add(tryTime - recancelTime)
}

// start hands d to a worker, once.
func (d *cleanup) start() {
	if d.named {
		d.settle()
	}
	if d.settled.Load() || d.started.Swap(true) {
		return
	}
	until := d.c.clock.now().add(d.c.cfg.releaseFor)
	d.c.cleanups.submit(func() { d.run(until) })
}

func (d *cleanup) run(until instant) {
	defer d.settle()
	c := d.c
	t := c.newPatientRetry(c.ctx, until)
	t.background = true
	_, err := c.repeat(&t, c.clock.now(), func(n *conn, now instant) (result, error) {
		if d.settled.Load() {
			return result{}, nil
		}
		cl, r := c.calls.get(d.key), d.request
		cl.cancelled = r.Op == wire.OpAcquire
		return c.ask(&t, n, cl, &r, cleanupTry{d}, now)
	})
	// Tickets are looked up before slots, so after a mismatch this one holds nothing.
	if err != nil && !errors.Is(err, ErrMismatch) && !d.settled.Load() {
		c.count.abandoned.Add(1)
		c.cfg.log.Warn("gave up releasing; the lease will end it", "key", d.key, "token", d.request.Token, "err", err)
	}
}

// cleanupTry is the owner of the requests that a cleanup repeats.
type cleanupTry struct{ d *cleanup }

func (t cleanupTry) finish(cl *call) {
	if res := &cl.res; res.status == wire.StatusGranted && res.token != t.d.had {
		t.d.c.releaseLater(t.d.key, res.token, false)
	}
}
